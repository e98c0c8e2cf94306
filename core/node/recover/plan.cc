#include "core/node/recover/plan.h"

#include <fmt/format.h>

#include <algorithm>
#include <ranges>
#include <tuple>

#include "core/base/check.h"
#include "core/kv/state/session_id.h"
#include "core/kv/table/table.h"
#include "core/raft/configuration.h"
#include "core/replica/replay.h"

namespace mneme::node::recover {

namespace {

// The result is null for slots without a survivor. Learners and suspect replicas are candidates too, because their logs
// are prefixes of a leader's.
std::vector<SurvivingReplica*> best_replica_by_slot(Remains& remains) {
  // A replica that has applied a fatal entry ranks above longer logs: its later replies may have been acknowledged.
  const auto order = [](const SurvivingReplica& one) { return std::tie(one.rank.log, one.passed, one.rank); };
  std::vector<SurvivingReplica*> best(kSlots);
  for (SurvivingReplica& replica : remains.replicas)
    for (const shard::SlotRange range : replica.machine->shard().slots.ranges())
      for (uint16_t slot = range.begin; slot < range.end; ++slot)
        if (!best[slot] || order(*best[slot]) < order(replica)) best[slot] = &replica;
  return best;
}

// True if the intact survivors could elect the replica. Its log then has all committed entries (Raft, section 5.4.3).
bool has_intact_majority(const Remains& remains, const SurvivingReplica& candidate) {
  auto would_vote = [&](ReplicaId voter) {
    return std::ranges::any_of(remains.replicas, [&](const SurvivingReplica& each) {
      return each.group == candidate.group && each.id == voter && each.is_intact && each.rank <= candidate.rank;
    });
  };
  auto is_majority = [&](const std::vector<ReplicaId>& voters) {
    return voters.empty() || 2 * std::ranges::count_if(voters, would_vote) > std::ssize(voters);
  };
  const auto configuration = raft::decode_configuration(candidate.machine->configuration());
  return configuration && is_majority(configuration->voters) && is_majority(configuration->outgoing);
}

// A split leaves the lower slots to the parent, so the first slot of a shard never changes, and tells its id.
class ShardIds {
 public:
  explicit ShardIds(const Remains& remains) : unused_(remains.map.next_ids().group) {
    for (const SurvivingReplica& replica : remains.replicas) note(replica.group, replica.machine->shard().slots);
    for (const auto& [group, shard] : remains.map.shards()) note(group, shard.slots);
  }
  GroupId take(uint16_t first_slot) {
    const auto known = by_first_slot_.find(first_slot);
    return known != by_first_slot_.end() ? known->second : std::exchange(unused_, unused_.next());
  }

 private:
  void note(GroupId group, const shard::SlotSet& slots) {
    if (!slots.empty()) by_first_slot_[slots.nth(0)] = group;
    unused_ = std::max(unused_, group.next());
  }

  std::map<uint16_t, GroupId> by_first_slot_;
  GroupId unused_;
};

// Applies a split, and returns the child, which has the slots from `at` on.
Result<std::shared_ptr<kv::StateMachine>> divide(kv::StateMachine& machine, uint16_t at, GroupId child) {
  const auto words = kv::split_command({.epoch = machine.shard().epoch, .at = at, .child = child});
  kv::BatchBuilder batch({.epoch = machine.shard().epoch});
  batch.add({}, std::vector<std::string_view>(words.begin(), words.end()));
  const raft::Entry entry{.index = machine.applied().next(),
                          .kind = raft::EntryKind::kData,
                          .payload = std::make_shared<const std::string>(std::move(batch).finish())};
  replica::Splits splits;
  TRY(replica::replay(machine, entry, splits));
  CHECK(splits.all.size() == 1);
  return std::move(splits.all.front().child);
}

// Takes the slots of `shard` from the replica, and completes its report. The replica keeps its higher slots.
Result<std::shared_ptr<kv::StateMachine>> take_slots(SurvivingReplica& replica, ShardReport& shard) {
  std::shared_ptr<kv::StateMachine> machine = replica.machine;
  if (machine->shard().slots.nth(0) < shard.slots.begin)
    machine = TRY(divide(*machine, shard.slots.begin, shard.group));
  if (machine->shard().slots.size() > shard.slots.size())
    replica.machine = TRY(divide(*machine, shard.slots.end, shard.group));
  shard.node = replica.id.node();
  shard.keys = machine->table().totals().keys;
  shard.last_entry_ms = machine->store().log_time_ms() + machine->store().wall_minus_log_ms();
  return machine;
}

// The new cluster settles the locks and commit records that have survived, as any cluster does
// (core/service/transactions/resolver.h).
void note_torn_transactions(Plan& plan) {
  const auto has_had_locks = [](const auto& machine) {
    return machine && machine->store().commits.locks.last_lock_id() != 0;
  };
  const auto is_complete = [](const ShardReport& shard) { return shard.verdict == Verdict::kComplete; };
  if (std::ranges::any_of(plan.machines, has_had_locks) && !std::ranges::all_of(plan.report.shards, is_complete))
    plan.report.warnings.emplace_back(
        "a transaction over several shards may be torn: shards that are not complete may lack their part of it");
  // The old meta group decided the outcome of a transaction that locks whole shards, and the new one does not know it.
  const auto is_locked = [](const auto& machine) {
    return machine && machine->store().commits.locks.of_shard() != nullptr;
  };
  if (std::ranges::any_of(plan.machines, is_locked))
    plan.report.warnings.emplace_back(
        "a command about all keys, such as FLUSHDB or a script with KEYS, was under way, and may have reached only "
        "some shards");
}

// Only the primary can tell whether a transaction has committed. If that shard is missing, the lock would stay forever.
void end_locks_without_primary(Plan& plan) {
  std::set<GroupId> primaries{shard::kMetaGroup};
  for (const auto& [shard, machine] : std::views::zip(plan.report.shards, plan.machines))
    if (machine) primaries.insert(shard.group);
  const auto is_orphan = [&](const kv::Lock& lock) { return !primaries.contains(lock.transaction.primary); };
  for (const auto& machine : plan.machines) {
    if (!machine) continue;
    kv::Locks& locks = machine->table().commits.locks;
    const int64_t now_ms = machine->store().log_time_ms();
    if (locks.of_shard() != nullptr && is_orphan(*locks.of_shard())) locks.unlock_shard(/*keeps_claim=*/false, now_ms);
    for (const auto& [key, lock] : auto(locks.all()))
      if (is_orphan(lock)) locks.unlock(key, now_ms);
  }
}

void note_skipping(const SurvivingReplica& replica, ShardReport& shard, Report& report) {
  if (replica.passed > 0)
    report.warnings.push_back(fmt::format("shard {} continues from n{}, which has applied the entry of --skip",
                                          shard.group.value, replica.id.node().value));
  if (!replica.has_skipped) return;
  std::set<EntryName> listed;  // the halves of a split have the same entries
  for (const DroppedCommand& command : report.dropped) listed.emplace(command.group, command.index);
  for (const DroppedCommand& command : replica.dropped)
    if (!listed.contains({command.group, command.index})) report.dropped.push_back(command);
  if (shard.verdict == Verdict::kComplete) shard.verdict = Verdict::kSkipped;
  report.warnings.push_back(
      fmt::format("shard {} lacks the commands of the skipped entry; if a replica has ever applied it, acknowledged "
                  "writes may be missing or have other results",
                  shard.group.value));
}

// A session id contains the index of the meta group's entry that opened the session.
LogIndex last_meta_index(const Remains& remains) {
  uint64_t last = 0;
  for (const SurvivingReplica& replica : remains.replicas) {
    const kv::SessionTable& sessions = replica.machine->sessions();
    const uint64_t newest = sessions.all().empty() ? 0 : sessions.all().rbegin()->first;
    last = std::max(last, kv::opening_of(std::max(SessionId(newest), sessions.forgotten())).value);
    if (replica.group == shard::kMetaGroup) last = std::max(last, replica.rank.index.value);
  }
  return LogIndex(last);
}

// A group that has served clients proves that its reshard was committed, even if the surviving map is older.
Result<void> keep_newest_layout(Remains& remains) {
  const auto layout_of = [](const SurvivingReplica& replica) {
    return shard::layout_of(replica.machine->shard().epoch);
  };
  uint64_t newest = remains.map.layout().number;
  for (const SurvivingReplica& replica : remains.replicas)
    if (replica.group != shard::kMetaGroup && replica.machine->seal() == 0)
      newest = std::max(newest, layout_of(replica));
  if (newest != remains.map.layout().number &&
      !remains.map.apply(shard::EndReshard{newest, {.outcome = shard::ReshardOutcome::kCommitted}}))
    return fail(ErrorCode::kCorrupt,
                "the survivors have the shards of a reshard that none of their maps knows; add "
                "another survivor, or restore a backup");
  std::erase_if(remains.replicas, [&](const SurvivingReplica& replica) {
    return replica.group != shard::kMetaGroup && replica.machine->shard().begun() && layout_of(replica) != newest;
  });
  return {};
}

Result<void> accept_loss(Plan& plan, GroupId group, const Survivor& owner, const shard::Map& map) {
  std::vector<ShardReport>& shards = plan.report.shards;
  const auto lost = std::ranges::find(shards, group, &ShardReport::group);
  if (lost == shards.end())
    return fail(ErrorCode::kInvalid,
                fmt::format("--accept-loss: there is no shard {}; --dry-run alone lists the shards", group.value));
  if (lost->verdict != Verdict::kUnavailable) {
    plan.report.warnings.push_back(
        fmt::format("--accept-loss {} has no effect: the shard has a survivor", group.value));
    return {};
  }
  lost->verdict = Verdict::kEmptied;
  lost->node = owner.identity.node;
  const Epoch epoch = shard::first_epoch_of(map.layout().number);
  plan.machines[static_cast<size_t>(lost - shards.begin())] = std::make_shared<kv::StateMachine>(
      owner.storage.resources, kv::ShardState{epoch, epoch, shard::SlotSet(lost->slots), map.slot_rules()});
  return {};
}

}  // namespace

Result<Plan> make_plan(Remains& remains, const Survivors& survivors, const std::set<GroupId>& accepted_losses) {
  const shard::Map& map = remains.map;
  Plan plan{
      .report = {.old_cluster = map.cluster(), .old_copies = map.replication_factor(), .warnings = remains.warnings},
      .last_meta_index = last_meta_index(remains)};
  for (const auto& [node, survivor] : survivors) plan.report.nodes.push_back(node);
  plan.report.is_map_complete = std::ranges::any_of(remains.replicas, [&](const SurvivingReplica& replica) {
    return replica.group == shard::kMetaGroup && replica.machine->map().version() == map.version() &&
           has_intact_majority(remains, replica);
  });

  TRY(keep_newest_layout(remains));
  const std::vector<SurvivingReplica*> best = best_replica_by_slot(remains);
  ShardIds ids(remains);
  for (uint16_t begin = 0, end = 0; begin < kSlots; begin = end) {
    while (end < kSlots && best[end] == best[begin] && map.owner_of(end) == map.owner_of(begin)) ++end;
    ShardReport shard{.group = ids.take(begin), .slots = {begin, end}};
    std::shared_ptr<kv::StateMachine> machine;
    if (SurvivingReplica* replica = best[begin]) {
      // If a reshard has sealed the shard, other groups may have taken later writes.
      const uint64_t seal = replica->machine->seal();
      const bool may_be_retired = seal != 0 && !map.layout().has_ended(seal) && !plan.report.is_map_complete;
      shard.verdict =
          has_intact_majority(remains, *replica) && !may_be_retired ? Verdict::kComplete : Verdict::kMayLackWrites;
      replica->machine->table().commits.locks.set_seal(0);
      note_skipping(*replica, shard, plan.report);
      machine = TRY(take_slots(*replica, shard));
    }
    plan.report.shards.push_back(shard);
    plan.machines.push_back(std::move(machine));
  }
  for (const GroupId group : accepted_losses) TRY(accept_loss(plan, group, survivors.begin()->second, map));
  note_torn_transactions(plan);
  end_locks_without_primary(plan);
  return plan;
}

}  // namespace mneme::node::recover
