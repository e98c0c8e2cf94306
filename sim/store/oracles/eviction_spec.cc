// The specification of eviction (core/kv/upkeep/eviction.h), checked after each entry that has only mneme.evict. The
// property is "eviction". The entry may remove a key only if
//   - the command names it, and it has not changed since the command's sample;
//   - a policy is on, and that allows the key; the keys of an import or restore are never allowed;
//   - no transaction has locked it, and no barrier stops writes;
//   - the cluster has at least half of max-data, or the disks of a majority may have been full. Rounds of two leaders
//     may overlap, hence the margin.
// The keys are read from the replica's files and memory, not from the command's reply.
#include "core/kv/upkeep/eviction.h"
#include "sim/store/cluster/stored_state.h"
#include "sim/store/oracles/parts.h"

namespace mneme::sim {

namespace {

class EvictionSpec final : public RunPart {
 public:
  EvictionSpec(KvCluster& cluster, KvOracle& oracle) : RunPart(cluster) {
    oracle.after_first_apply.emplace_back(std::bind_front(&EvictionSpec::follow, this));
  }

  void sample() override {
    for (uint32_t n = 1; n <= nodes_.size(); ++n)
      if (world_.machine(n).disk().failures.space != UINT64_MAX) have_lacked_room_.insert(n);
  }

 private:
  struct Shard {
    LogIndex index;  // of the last entry
    kv::Totals totals;
    size_t slots = 0;
    std::optional<KeyHashes> keys;  // nothing: a file could not be read
    std::map<std::string, LogIndex> changed_at;
  };

  void follow(NodeId node, GroupId group, const raft::Entry& entry, const kv::Table& table) {
    if (map_.eviction().evicts()) policy_ = map_.eviction();
    if (group == shard::kMetaGroup || nodes_.machine_of(node) == 0) return;
    Shard& shard = shards_[group];
    if (std::exchange(shard.index, entry.index).next() != entry.index) shard.keys.reset();
    shard.slots = table.shard->slots.size();
    if (shard.keys && shard.totals == table.totals()) return;
    Result<KeyHashes> keys = hash_stored(world_.machine(nodes_.machine_of(node)), table);
    if (keys && shard.keys) {
      if (const Violation wrong = judge(shard, *keys, commands_of(entry), table))
        report("eviction", "at index {}, group {} {}", entry.index, group, *wrong);
      for (const auto& [name, value] : *keys)
        if (const auto old = shard.keys->find(name); old == shard.keys->end() || old->second != value)
          shard.changed_at[name.first] = entry.index;
    }
    shard.totals = table.totals();
    shard.keys = keys ? std::optional(std::move(*keys)) : std::nullopt;
  }

  Violation judge(Shard& before, const KeyHashes& after, const std::vector<Seal::Command>& commands,
                  const kv::Table& table) {
    if (commands.size() != 1 || commands[0][0] != "mneme.evict") return {};
    const LogIndex sampled(std::stoull(std::string(commands[0][1])));
    for (const auto& [name, value] : *before.keys) {
      const std::string& key = name.first;
      if (after.contains(name) || value.second <= table.log_time_ms()) continue;
      const char* wrong = nullptr;
      if (std::ranges::count(commands[0], key) == 0) wrong = "the command does not name";
      if (before.changed_at[key] > sampled) wrong = "has changed since the sample";
      if (!policy_.evicts() || key.starts_with(kv::kImportPrefix)) wrong = "no policy allows";
      if (policy_.needs_expiry() && value.second == INT64_MAX) wrong = "has no time to live";
      if (table.commits.locks.find(key) != nullptr) wrong = "a transaction has locked";
      if (table.commits.locks.stops_writes(table.log_time_ms())) wrong = "a barrier protects";
      if (has_room()) wrong = "the cluster has room for";
      if (wrong != nullptr) return fmt::format("evicts {}, which {}", key, wrong);
    }
    return {};
  }

  bool has_room() {
    sample();
    uint64_t bytes = 0;
    size_t slots = 0;
    for (const auto& [group, shard] : map_.shards()) {
      bytes += shards_[group].totals.bytes;
      slots += shards_[group].slots;
    }
    const size_t majority = map_.replication_factor() == 1 ? 1 : 2;
    return slots == kSlots && bytes < policy_.max_data / 2 && have_lacked_room_.size() < majority;
  }

  std::map<GroupId, Shard> shards_;
  shard::Eviction policy_;  // the last one that was on; a run has only one
  std::set<uint32_t> have_lacked_room_;
};

}  // namespace

PartPtr make_eviction_spec(KvCluster& cluster, KvOracle& oracle) {
  return std::make_unique<EvictionSpec>(cluster, oracle);
}

}  // namespace mneme::sim
