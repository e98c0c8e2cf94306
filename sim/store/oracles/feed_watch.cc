// Tells a FeedSpec for each node what the entries change, and what the node's feeds report.
//
// The changes are not taken from the lists that the feeds read. An entry has changed some key if the shard's digest
// differs, and a key that the entry names if its record has the entry's version.
#include "core/store/probes.h"
#include "sim/store/oracles/feed_spec.h"
#include "sim/store/oracles/parts.h"

namespace mneme::sim {

namespace {

std::set<FeedSpec::Key> keys_written_by(const raft::Entry& entry, const kv::Table& table) {
  constexpr size_t kLeadingWords = 6;  // The first words of a command have nearly all its keys.
  std::set<FeedSpec::Key> keys;
  for (const std::vector<std::string_view>& words : commands_of(entry))
    for (size_t at = 1; at < std::min(words.size(), kLeadingWords); ++at)
      for (const auto& keyspace : table.contents.keys.all()) {
        if (!keyspace.slots) continue;
        const kv::Record* record =
            table.contents.keys.record_of(kv::HashedKey(words[at], keyspace.space, table.slot_rules));
        if (record != nullptr && !record->is_absent() && record->version() == table.clock.version())
          keys.emplace(words[at]);
      }
  return keys;
}

class FeedWatch final : public RunPart {
 public:
  FeedWatch(KvCluster& cluster, KvOracle& oracle) : RunPart(cluster) {
    oracle.after_first_apply.emplace_back(std::bind_front(&FeedWatch::note_changes, this));
    oracle.before_change_report = [this](NodeId node, const kv::ChangeList::Change* change) {
      const uint32_t n = nodes_.machine_of(node);
      if (n == 0 || node_on(n) == nullptr) return;
      check(n);  // so a late report does not hide a wrong confirmation
      spec_of(n).reported(change);
      if (change != nullptr) world_.trace().note(Probe::feed_confirmation_judged);
    };
  }

  void sample() override {
    for (uint32_t n = 1; n <= nodes_.size(); ++n) check(n);
  }

 private:
  FeedSpec& spec_of(uint32_t n) { return specs_[{n, world_.machine(n).boots()}]; }

  std::optional<Instant> confirmed_at(uint32_t n) const {
    return node_on(n) != nullptr ? node_on(n)->notify.tracker.feeds().confirmed_at() : std::nullopt;
  }

  void check(uint32_t n) {
    if (const std::optional<Instant> time = confirmed_at(n))
      if (const Violation wrong = spec_of(n).confirmed(*time)) report("caches", "n{} {}", n, *wrong);
  }

  void note_changes(NodeId /*node*/, GroupId group, const raft::Entry& entry, const kv::Table& table) {
    const auto [index, digest] = std::exchange(last_[group], {entry.index, table.totals().digest});
    std::optional<std::set<FeedSpec::Key>> keys;
    for (uint32_t n = 1; n <= nodes_.size(); ++n) {
      if (!confirmed_at(n) || table.commits.locks.seal() != 0) continue;  // no client has read a staged shard
      if (!keys) keys = keys_written_by(entry, table);
      if (index.next() == entry.index && digest != table.totals().digest) keys->emplace();
      for (const FeedSpec::Key& key : *keys) spec_of(n).changed(group, entry.index, key, world_.machine(n).monotonic());
    }
  }

  std::map<std::pair<uint32_t, uint64_t>, FeedSpec> specs_;  // Indexed by machine and process.
  std::map<GroupId, std::pair<LogIndex, uint64_t>> last_;  // The last entry of each group, with the digest of the keys.
};

}  // namespace

PartPtr make_feed_watch(KvCluster& cluster, KvOracle& oracle) { return std::make_unique<FeedWatch>(cluster, oracle); }

}  // namespace mneme::sim
