#include "sim/store/clients/recovery/oracle.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/kv/table/table.h"

namespace mneme::sim {

namespace {

using node::recover::ShardReport;
using ShardVerdict = node::recover::Verdict;

Result<void> judge_verdict(const OldCluster& old, const ShardReport& shard) {
  if (shard.verdict != ShardVerdict::kComplete && old.with_reliable_majority.contains(shard.group))
    return corrupt("the recovered shard {} is not reported as complete, although a majority has survived", shard.group);
  // An ancestor that lags behind its log may still have slots whose replica has left the node since the split.
  for (const OldCluster::Replica& replica : old.replicas)
    if (shard.verdict >= ShardVerdict::kUnavailable && replica.is_reliable &&
        (replica.group == shard.group ||
         (replica.view.applied == replica.view.last && old.layouts == std::set{replica.layout})) &&
        replica.contents.slots.contains(shard.slots.begin))
      return corrupt("the recovered shard {} is reported as lost, but n{} had it", shard.group, replica.view.id.node());
  return {};
}

// `source`: the replica from which the shard was made.
Result<void> judge_keys(const OldCluster& old, const OldCluster::Replica& source, const ShardReport& shard,
                        const ShardContents& now) {
  for (const OldCluster::Replica& other : old.replicas)
    if (other.group == shard.group && other.contents.applied == source.view.last &&
        other.view.commit == source.view.last && other.view.commit_term == source.view.last_term &&
        other.contents.slots == now.slots && (other.contents.digest != now.digest || other.contents.keys != now.keys))
      return corrupt("the recovered shard {} has other keys than n{} had at index {}", shard.group,
                     other.view.id.node(), source.view.last);
  return {};
}

Result<void> judge_contents(const OldCluster& old, const ShardReport& shard, const ShardContents& now) {
  if (now.slots != shard::SlotSet(shard.slots) || now.keys != shard.keys)
    return corrupt("the recovered shard {} has other slots or keys than the report says", shard.group);
  if (now.sessions != 0) return corrupt("the recovered shard {} has a session of the old cluster", shard.group);
  const LogIndex last = now.applied.prev();  // recovery adds an entry with the new configuration
  LogIndex needed;
  if (shard.verdict == ShardVerdict::kComplete && old.applied.contains(shard.group))
    needed = old.applied.at(shard.group);
  for (const OldCluster::Replica& replica : old.replicas) {
    if (replica.group != shard.group || !replica.is_reliable) continue;
    const bool is_source = replica.view.id.node() == shard.node;
    needed = std::max(needed, is_source ? replica.view.last : replica.contents.applied);
    if (is_source) TRY(judge_keys(old, replica, shard, now));
  }
  return demand(last >= needed, "the recovered shard {} ends at index {}, but must reach index {}", shard.group, last,
                needed);
}

}  // namespace

ShardContents ShardContents::of(const kv::StateMachine& machine) {
  const kv::Totals totals = machine.table().totals();
  return {machine.applied(), machine.shard().slots, totals.keys, totals.digest, machine.sessions().size()};
}

Result<void> judge_recovery(const OldCluster& old, const node::recover::Report& report,
                            const std::map<GroupId, ShardContents>& started) {
  uint16_t next_slot = 0;
  for (const ShardReport& shard : report.shards) {
    if (shard.slots.begin != next_slot)
      return corrupt("the recovered shard {} does not begin where the previous one ends", shard.group);
    next_slot = shard.slots.end;
    TRY(judge_verdict(old, shard));
    if (started.contains(shard.group) != (shard.verdict != ShardVerdict::kUnavailable))
      return corrupt("the recovered shard {} must have a replica unless it is reported as unavailable", shard.group);
    if (started.contains(shard.group)) TRY(judge_contents(old, shard, started.at(shard.group)));
  }
  if (next_slot != kSlots) return corrupt("no recovered shard has slot {}", next_slot);
  return {};
}

}  // namespace mneme::sim
