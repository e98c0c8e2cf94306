// The specification of eviction (core/kv/upkeep/eviction.h), checked for entries that have only mneme.evict. The
// property is "eviction". The entry may remove a key only if
//   - the command names it, and it has not changed since the command's sample;
//   - a policy allows the key; the keys of an import or restore are never allowed;
//   - no transaction has locked it, and no barrier stops writes;
//   - the cluster has had half of max-data since the shard's last round but one, or the disks of a majority may have
//     been full. A round goes by an earlier measurement, and rounds of two leaders may overlap.
// A round may outlast the settings with which it began, so all that the run has had so far count.
//
// The keys are read from the replica's files and memory, not from the command's reply.
#include "core/kv/upkeep/eviction.h"
#include "sim/store/cluster/stored_state.h"
#include "sim/store/oracles/parts.h"

namespace mneme::sim {

namespace {

class EvictionSpec final : public RunPart {
 public:
  EvictionSpec(KvCluster& cluster, KvOracle& oracle) : RunPart(cluster) {
    oracle.before_first_apply = std::bind_front(&EvictionSpec::prepare, this);
    oracle.after_first_apply.emplace_back(std::bind_front(&EvictionSpec::follow, this));
  }

  void sample() override {
    for (uint32_t n = 1; n <= nodes_.size(); ++n)
      if (world_.machine(n).disk().failures.space != UINT64_MAX) have_lacked_room_.insert(n);
  }

 private:
  struct Shard {
    uint64_t bytes = 0;
    size_t slots = 0;
    int rounds_with_room = 0;  // since the cluster has last had half of max-data
    raft::LogPosition next;    // the last entry that prepare() has seen
    // The keys before that entry; nullopt if the entry does not evict, or a file could not be read.
    std::optional<StoredHeads> keys;
  };

  static bool evicts(const raft::Entry& entry) {
    const std::vector<Seal::Command> commands = commands_of(entry);
    return commands.size() == 1 && commands[0][0] == "mneme.evict";
  }

  std::optional<StoredHeads> keys_of(NodeId node, const kv::Table& table) const {
    if (nodes_.machine_of(node) == 0) return std::nullopt;
    Result<StoredHeads> keys = stored_heads(world_.machine(nodes_.machine_of(node)), table);
    return keys ? std::optional(std::move(*keys)) : std::nullopt;
  }

  void prepare(const replica::Replica& replica, const raft::Entry& entry) {
    Shard& shard = shards_[replica.group()];
    if (shard.next.index == entry.index && shard.next.term == entry.term) return;
    shard.next = {entry.index, entry.term};
    shard.keys = evicts(entry) ? keys_of(replica.id().node(), replica.machine().table()) : std::nullopt;
  }

  void follow(NodeId node, GroupId group, const raft::Entry& entry, const kv::Table& table) {
    if (const shard::Eviction& settings = map_.eviction(); settings.evicts()) {
      may_evict_any_key_ |= !settings.needs_expiry();
      least_bound_ = std::min(least_bound_, settings.max_data);
    }
    if (group == shard::kMetaGroup) return;
    Shard& shard = shards_[group];
    shard.slots = table.shard->slots.size();
    if (!has_room())
      for (auto& [id, any] : shards_) any.rounds_with_room = 0;
    if (shard.next.index == entry.index && shard.keys && evicts(entry))
      if (const std::optional<StoredHeads> after = keys_of(node, table))
        if (const Violation wrong = judge(shard, *after, commands_of(entry)[0], table))
          report("eviction", "at index {}, group {} {}", entry.index, group, *wrong);
    shard.bytes = table.totals().bytes;
    shard.rounds_with_room += evicts(entry) ? 1 : 0;
  }

  Violation judge(const Shard& before, const StoredHeads& after, const Seal::Command& command, const kv::Table& table) {
    const uint64_t sampled_version = table.clock.version_base() + leading_number(command[1]);
    for (const auto& [name, head] : *before.keys) {
      const std::string& key = name.first;
      if (after.contains(name) || (head.expiry_ms != 0 && head.expiry_ms <= table.log_time_ms())) continue;
      if (head.has_timed_fields && std::ranges::count(command, key) == 0) continue;  // the last ones may have expired
      const char* wrong = nullptr;
      if (std::ranges::count(command, key) == 0) wrong = "the command does not name";
      if (head.version > sampled_version) wrong = "has changed since the sample";
      if (least_bound_ == UINT64_MAX || key.starts_with(kv::kImportPrefix)) wrong = "no policy allows";
      if (!may_evict_any_key_ && head.expiry_ms == 0) wrong = "has no time to live";
      if (table.commits.locks.find(key) != nullptr) wrong = "a transaction has locked";
      if (table.commits.locks.stops_writes(table.log_time_ms())) wrong = "a barrier protects";
      if (before.rounds_with_room >= 2) wrong = "the cluster has room for";
      if (wrong != nullptr) return fmt::format("evicts {}, which {}", key, wrong);
    }
    return {};
  }

  bool has_room() {
    sample();
    uint64_t bytes = 0;
    size_t slots = 0;
    for (const auto& [group, shard] : map_.shards()) {
      bytes += shards_[group].bytes;
      slots += shards_[group].slots;
    }
    const size_t majority = map_.replication_factor() <= 2 ? 1 : 2;
    return slots == kSlots && bytes < least_bound_ / 2 && have_lacked_room_.size() < majority;
  }

  std::map<GroupId, Shard> shards_;
  bool may_evict_any_key_ = false;
  uint64_t least_bound_ = UINT64_MAX;  // The lowest max-data with a policy so far; UINT64_MAX if there has been none.
  std::set<uint32_t> have_lacked_room_;
};

}  // namespace

PartPtr make_eviction_spec(KvCluster& cluster, KvOracle& oracle) {
  return std::make_unique<EvictionSpec>(cluster, oracle);
}

}  // namespace mneme::sim
