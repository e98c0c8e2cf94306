// The specification of what the shards hold during the switch of a reshard, checked after each entry. The property is
// "reshard". model/shape.h has the order of seals and commits, and model/log_model.h follows the keys.
//   - An entry that a seal stops changes no key, lock or commit record.
//   - When a new shard is settled, no old shard has a lock, and all have executed the same commands for all shards as
//     the new one believes to have.
//   - No shard has a lock whose primary is of another layout, because nobody could resolve that lock.
#include "sim/store/oracles/parts.h"

namespace mneme::sim {

namespace {

class ReshardSpec final : public RunPart {
 public:
  ReshardSpec(KvCluster& cluster, KvOracle& oracle) : RunPart(cluster) {
    oracle.after_first_apply.emplace_back(std::bind_front(&ReshardSpec::follow, this));
  }

 private:
  struct Shard {
    LogIndex index;  // The index of the last entry.
    uint64_t layout = 0;
    Seal seal;
    uint64_t key_digest = 0;
    size_t locks = 0;
    size_t records = 0;
    uint64_t last_ordered = 0;
  };

  void follow(NodeId /*node*/, GroupId group, const raft::Entry& entry, const kv::Table& table) {
    if (group == shard::kMetaGroup || !table.shard->begun()) return;
    const kv::CommitState& commits = table.commits;
    const Shard now{entry.index,
                    shard::layout_of(table.shard->epoch),
                    {commits.locks.seal()},
                    table.totals().digest,
                    commits.locks.count(),
                    commits.records().size(),
                    commits.order.last()};
    const Shard before = std::exchange(shards_[group], now);
    if (const Violation wrong = judge(before, now, commands_of(entry), commits))
      report("reshard", "at index {}, group {} {}", entry.index, group, *wrong);
  }

  Violation judge(const Shard& before, const Shard& now, const std::vector<Seal::Command>& commands,
                  const kv::CommitState& commits) const {
    for (const auto& [key, lock] : commits.locks.all())
      if (const auto primary = shards_.find(lock.transaction.primary);
          primary != shards_.end() && primary->second.layout != now.layout)
        return fmt::format("has a lock whose primary, group {}, is of another layout", primary->first);
    if (before.index.next() == now.index && before.seal.stops(commands))
      return before.key_digest == now.key_digest && before.locks == now.locks && before.records == now.records
                 ? Violation()
                 : fmt::format("executes {} although it is sealed", commands[0][0]);
    const auto settles = [&](const Seal::Command& one) { return one[0] == "mneme.settle" && now.seal.admits(one); };
    return std::ranges::any_of(commands, settles) ? judge_settled(now) : Violation();
  }

  Violation judge_settled(const Shard& staged) const {
    for (const auto& [group, old] : shards_) {
      if (old.seal.attempt != staged.seal.attempt || old.layout == staged.layout) continue;
      if (old.locks > 0) return fmt::format("is settled while group {} has {} locks", group, old.locks);
      if (old.last_ordered != staged.last_ordered)
        return fmt::format("goes on after command {} for all shards, but group {} has executed command {}",
                           staged.last_ordered, group, old.last_ordered);
    }
    return {};
  }

  std::map<GroupId, Shard> shards_;
};

}  // namespace

PartPtr make_reshard_spec(KvCluster& cluster, KvOracle& oracle) {
  return std::make_unique<ReshardSpec>(cluster, oracle);
}

}  // namespace mneme::sim
