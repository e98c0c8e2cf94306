// Map::apply() for the commands that change shards: BeginOperation, AdvanceOperation, AbandonOperation and Report.
//
// map.h describes the life of an operation, types.h its steps, and command.h the commands.
#include <fmt/format.h>

#include <algorithm>
#include <span>

#include "core/base/check.h"
#include "core/shard/map.h"
#include "core/store/limits.h"

namespace mneme::shard {

namespace {

// The steps of an operation, in order.
std::span<const Step> steps_of(ActionKind kind) {
  static constexpr Step kMove[] = {Step::kAddLearner, Step::kSwap};
  static constexpr Step kAdd[] = {Step::kAddLearner, Step::kPromote};
  static constexpr Step kRemove[] = {Step::kRemove};
  static constexpr Step kTransfer[] = {Step::kTransfer};
  static constexpr Step kSplit[] = {Step::kSplit};
  switch (kind) {
    case ActionKind::kMove: return kMove;
    case ActionKind::kAdd: return kAdd;
    case ActionKind::kRemove: return kRemove;
    case ActionKind::kTransfer: return kTransfer;
    case ActionKind::kSplit: return kSplit;
  }
  return {};
}

// The position of `step` in steps_of(kind); steps_of(kind).size() if it is not there.
size_t position_of(Step step, ActionKind kind) {
  const auto steps = steps_of(kind);
  return static_cast<size_t>(std::find(steps.begin(), steps.end(), step) - steps.begin());
}

// Whether the replica is a member, in any role. Another generation is another replica.
bool has_replica(const Configuration& configuration, Replica replica) {
  const Member* member = member_on(configuration, replica.node);
  return member && member->replica == replica;
}

bool is_voter(const Configuration& configuration, Replica replica) {
  return has_replica(configuration, replica) && member_on(configuration, replica.node)->role == Role::kVoter;
}

// Whether the shard's last report shows that the operation's current step was made. Always false for kSplit, because
// Shard::last has no slots; use shows_split() for it.
bool step_was_made(const Shard& shard, const Operation& operation) {
  const Configuration& now = shard.configuration();
  if (operation.step == Step::kTransfer) return shard.last_report.leader == operation.target.node;
  if (shard.epoch() <= operation.epoch) return false;
  switch (operation.step) {
    case Step::kAddLearner: return has_replica(now, operation.target);
    case Step::kSwap: return is_voter(now, operation.target) && !has_replica(now, operation.source) && !is_joint(now);
    case Step::kPromote: return is_voter(now, operation.target) && !is_joint(now);
    case Step::kRemove: return !has_replica(now, operation.source) && !is_joint(now);
    case Step::kTransfer:
    case Step::kSplit: break;
  }
  return false;
}

// The slots that the parent keeps after the split.
SlotSet slots_after(const SlotSet& slots, const Operation& split) {
  SlotSet kept = slots;
  kept.split_at(split.action.at);
  return kept;
}

// Whether the shard's pending operation is a split, and the report shows that its group has split.
bool shows_split(const Shard& shard, const Report& report) {
  const Operation* operation = shard.pending();
  return operation && operation->step == Step::kSplit && report.epoch > operation->epoch &&
         report.slots == slots_after(shard.slots, *operation);
}

// Replaces the shard's last report by `report` if that is newer; otherwise changes nothing. kRefused: the report has
// other slots than the map, which only finish_split() changes.
Result<void> apply_report(Shard& shard, const Report& report) {
  if (!is_newer(report, shard.last_report)) return {};
  if (report.slots != shard.slots) {
    if (shows_split(shard, report))
      return fail(ErrorCode::kRefused, fmt::format("shard {} has split, so this report must advance operation {}",
                                                   shard.group().value, shard.operation->id.value));
    return fail(ErrorCode::kRefused, fmt::format("shard {} reports slots {}, but the map gives it {}",
                                                 shard.group().value, report.slots.text(), shard.slots.text()));
  }
  uint32_t next_generation = std::max(shard.last_report.next_generation, report.next_generation);
  shard.last_report = report;
  shard.last_report.slots = {};
  shard.last_report.next_generation = next_generation;
  return {};
}

// Returns value * part / whole. The product may exceed 64 bits.
uint64_t fraction_of(uint64_t value, size_t part, size_t whole) {
  return static_cast<uint64_t>(static_cast<unsigned __int128>(value) * part / whole);
}

}  // namespace

bool shows_step(const Shard& shard, const Report& report) {
  const Operation* operation = shard.pending();
  if (!operation) return false;
  if (operation->step == Step::kSplit) return shows_split(shard, report) && !is_joint(report.configuration);
  Shard changed = shard;
  return apply_report(changed, report) && step_was_made(changed, *operation);
}

Result<const Shard*> Map::known_shard(GroupId id) {
  if (const Shard* found = shards_.find(id)) return found;
  return fail(ErrorCode::kNotFound,
              fmt::format("shard {} is unknown; `mneme cluster status` lists the shards", id.value));
}

// Checks that the node may get a new replica of the shard.
Result<void> Map::check_takes_replica(const Shard& shard, NodeId id) const {
  const Node* node = this->node(id);
  if (!node)
    return fail(ErrorCode::kNotFound,
                fmt::format("node {} is unknown; `mneme cluster status` lists the nodes", id.value));
  if (node->state != NodeState::kUp)
    return fail(ErrorCode::kRefused,
                fmt::format("node {} is {}; only nodes that are up get replicas", id.value, name_of(node->state)));
  if (member_on(shard.configuration(), id))
    return fail(ErrorCode::kRefused, fmt::format("node {} has a replica of shard {} already; choose another node",
                                                 id.value, shard.group().value));
  if (shard.configuration().size() >= limits::kMaxReplicas)
    return fail(ErrorCode::kRefused, fmt::format("shard {} has {} replicas, which is the limit; remove one first",
                                                 shard.group().value, limits::kMaxReplicas));
  return {};
}

// Checks that the action has exactly the fields that its kind needs, and that the shard's present state allows it.
Result<void> Map::check_action(const Shard& shard, const Action& action) const {
  const uint64_t group = shard.group().value;
  const bool has_source = action.kind == ActionKind::kMove || action.kind == ActionKind::kRemove;
  const bool has_target =
      action.kind == ActionKind::kMove || action.kind == ActionKind::kAdd || action.kind == ActionKind::kTransfer;
  if (static_cast<bool>(action.source) != has_source || static_cast<bool>(action.target) != has_target ||
      (action.kind != ActionKind::kSplit && action.at != 0))
    return fail(ErrorCode::kInvalid,
                fmt::format("an operation on shard {} names other nodes or slots than it needs", group));
  if (is_joint(shard.configuration()))
    return fail(ErrorCode::kRefused,
                fmt::format("shard {} is in a joint configuration; wait until it has left it", group));
  const Member* source = member_on(shard.configuration(), action.source);
  const Member* target = member_on(shard.configuration(), action.target);
  if (has_source && !source)
    return fail(ErrorCode::kRefused,
                fmt::format("node {} has no replica of shard {}; `mneme cluster status` shows which nodes have one",
                            action.source.value, group));
  switch (action.kind) {
    case ActionKind::kMove:
      if (source->role != Role::kVoter)
        return fail(ErrorCode::kRefused,
                    fmt::format("node {} has only a learner of shard {}; remove it instead of moving it",
                                action.source.value, group));
      return check_takes_replica(shard, action.target);
    case ActionKind::kAdd: return check_takes_replica(shard, action.target);
    case ActionKind::kRemove:
      if (source->role == Role::kVoter && voter_count(shard.configuration()) <= replication_factor_)
        return fail(
            ErrorCode::kRefused,
            fmt::format(
                "shard {} has {} voters, and the replication factor is {}; move the replica to another node instead",
                group, voter_count(shard.configuration()), replication_factor_));
      return {};
    case ActionKind::kTransfer:
      if (!target || target->role != Role::kVoter)
        return fail(ErrorCode::kRefused,
                    fmt::format("node {} has no vote in shard {}, so it cannot lead it", action.target.value, group));
      if (shard.last_report.leader == action.target)
        return fail(ErrorCode::kRefused, fmt::format("node {} leads shard {} already", action.target.value, group));
      return {};
    case ActionKind::kSplit: {
      if (shard.slots.empty())
        return fail(ErrorCode::kRefused,
                    fmt::format("shard {} has the shard map and no slots, so it cannot be split", group));
      const SlotRange first = shard.slots.ranges().front();
      const SlotRange last = shard.slots.ranges().back();
      if (action.at <= first.begin || action.at >= last.end)
        return fail(ErrorCode::kRefused, fmt::format("slot {} does not divide shard {}, which has the slots {}",
                                                     action.at, group, shard.slots.text()));
      return {};
    }
  }
  return fail(ErrorCode::kInvalid, "the operation has an unknown kind");
}

Result<Answer> Map::on(const BeginOperation& command) {
  const Shard& shard = *TRY(known_shard(command.group));
  const uint64_t group = command.group.value;
  // A repeated command gets the same answer, even if its operation has ended.
  if (const auto& last = shard.operation;
      last && last->after == command.after && last->planned == command.epoch && last->action == command.action)
    return Answer{.operation = last->id, .group = last->child};
  if (const Operation* pending = shard.pending())
    return fail(ErrorCode::kRefused,
                fmt::format("operation {} on shard {} ({}) has not ended; wait until it has, and try again",
                            pending->id.value, group, text_of(pending->action)));
  if (shard.epoch() != command.epoch)
    return fail(ErrorCode::kRefused, fmt::format("shard {} is at epoch {}, but this operation was planned at epoch {}; "
                                                 "check `mneme cluster status` and try again",
                                                 group, shard.epoch().value, command.epoch.value));
  if (shard.last_operation() != command.after)
    return fail(
        ErrorCode::kRefused,
        fmt::format("operation {} on shard {} was begun in the meantime; check `mneme cluster status` and try again",
                    shard.last_operation().value, group));
  if (layout_.staged && command.action.kind != ActionKind::kTransfer) return refuse_during_reshard();
  TRY(check_action(shard, command.action));

  Shard changed = shard;
  Operation operation;  // outcome: pending
  operation.id = next_ids_.operation;
  operation.after = command.after;
  operation.planned = command.epoch;
  operation.action = command.action;
  operation.step = steps_of(command.action.kind).front();
  operation.epoch = command.epoch;
  if (const Member* source = member_on(shard.configuration(), command.action.source))
    operation.source = source->replica;
  if (const Member* target = member_on(shard.configuration(), command.action.target))
    operation.target = target->replica;
  else if (command.action.target)
    operation.target = {command.action.target, changed.last_report.next_generation++};  // a new replica
  if (command.action.kind == ActionKind::kSplit) {
    operation.child = next_ids_.group;
    next_ids_.group = next_ids_.group.next();
  }
  next_ids_.operation = next_ids_.operation.next();
  changed.operation = operation;
  shards_.set(command.group, std::move(changed));
  ++version_;
  return Answer{.operation = operation.id, .group = operation.child};
}

// Checks that the report is consistent in itself, and names only nodes of the cluster.
Result<void> Map::check_report(const Report& report) const {
  const uint64_t group = report.group.value;
  const Configuration& configuration = report.configuration;
  if (!report.epoch || configuration.size() > limits::kMaxReplicas || voter_count(configuration) == 0)
    return fail(ErrorCode::kInvalid,
                fmt::format("a report of shard {} has no epoch, no voters, or more than {} replicas", group,
                            limits::kMaxReplicas));
  for (size_t i = 0; i < configuration.size(); ++i) {
    const Replica replica = configuration[i].replica;
    if (i > 0 && replica.node <= configuration[i - 1].replica.node)
      return fail(ErrorCode::kInvalid,
                  fmt::format("a report of shard {} does not list its replicas by node, one each", group));
    if (!replica || replica.generation >= report.next_generation)
      return fail(ErrorCode::kInvalid, fmt::format("a report of shard {} has a replica on node {} with a generation "
                                                   "that was not given out",
                                                   group, replica.node.value));
    const Node* node = this->node(replica.node);
    if (!node || node->state == NodeState::kRemoved)
      return fail(ErrorCode::kRefused, fmt::format("shard {} reports a replica on node {}, which is {}", group,
                                                   replica.node.value, node ? "removed" : "unknown"));
  }
  const Member* leader = member_on(configuration, report.leader);
  if (report.leader && (!leader || leader->role == Role::kLearner))
    return fail(ErrorCode::kInvalid,
                fmt::format("a report of shard {} names a leader without a vote, node {}", group, report.leader.value));
  return {};
}

Result<Answer> Map::on(const Report& report) {
  const Shard& shard = *TRY(known_shard(report.group));
  TRY(check_report(report));
  Shard changed = shard;
  TRY(apply_report(changed, report));
  store(shard, std::move(changed));
  return Answer{.group = report.group};
}

// Returns the shard's latest operation, pending or ended. kRefused: `operation` is not its id.
Result<Operation> Map::last_operation(const Shard& shard, OperationId operation) const {
  if (!shard.operation || shard.operation->id != operation)
    return fail(ErrorCode::kRefused,
                fmt::format("operation {} is not the latest one of shard {}: it has ended, or it never existed",
                            operation.value, shard.group().value));
  return *shard.operation;
}

Result<Answer> Map::on(const AdvanceOperation& command) {
  const Shard& shard = *TRY(known_shard(command.report.group));
  Operation operation = TRY(last_operation(shard, command.operation));
  const Answer answer{.operation = operation.id, .group = operation.child};
  const auto steps = steps_of(operation.action.kind);
  const size_t given = position_of(command.step, operation.action.kind);
  const size_t current = position_of(operation.step, operation.action.kind);
  if (operation.outcome == OperationOutcome::kAbandoned && given >= current)
    return fail(ErrorCode::kRefused, fmt::format("operation {} on shard {} was abandoned; try again",
                                                 operation.id.value, command.report.group.value));
  if (given == steps.size() || given > current)
    return fail(ErrorCode::kRefused, fmt::format("operation {} is at the step '{}', not '{}'", operation.id.value,
                                                 name_of(operation.step), name_of(command.step)));
  if (given < current || !operation.pending()) return answer;  // repeated: the step was made before

  TRY(check_report(command.report));
  if (operation.step == Step::kSplit) {
    if (!shows_split(shard, command.report) || !is_newer(command.report, shard.last_report) ||
        is_joint(command.report.configuration))
      return fail(ErrorCode::kRefused,
                  fmt::format("shard {} has not split yet: its report shows slots {} at epoch {}", shard.group().value,
                              command.report.slots.text(), command.report.epoch.value));
    return finish_split(shard, command.report);
  }
  Shard changed = shard;
  TRY(apply_report(changed, command.report));
  if (!step_was_made(changed, operation))
    return fail(ErrorCode::kRefused,
                fmt::format("the step '{}' of operation {} is not complete, according to the report of shard {}",
                            name_of(operation.step), operation.id.value, shard.group().value));
  if (current + 1 < steps.size()) {
    changed.operation->step = steps[current + 1];
    changed.operation->epoch = changed.epoch();
  } else {
    changed.operation->outcome = OperationOutcome::kDone;
  }
  store(shard, std::move(changed));
  return answer;
}

// Ends the split that `report` shows: moves slots from the parent to its child, and adds the child to the map.
Result<Answer> Map::finish_split(Shard parent, const Report& report) {
  const Operation operation = *parent.operation;
  const size_t slots_before = parent.slots.size();
  const Report before = parent.last_report;

  Shard child;
  child.slots = parent.slots.split_at(operation.action.at);
  child.last_report.group = operation.child;
  child.last_report.epoch = operation.epoch.next();  // the split gives it to both; the parent's may have risen since
  child.last_report.configuration = report.configuration;
  for (Member& member : child.last_report.configuration) member.replica.generation = 1;
  child.last_report.next_generation = 2;

  parent.last_report = report;
  parent.last_report.slots = {};
  parent.last_report.next_generation = std::max(before.next_generation, report.next_generation);
  parent.operation->outcome = OperationOutcome::kDone;
  // Estimate sizes and loads until both shards report theirs. With its old size the parent would be split again.
  for (Shard* half : {&parent, &child}) {
    half->last_report.bytes = fraction_of(before.bytes, half->slots.size(), slots_before);
    half->last_report.writes_per_second = fraction_of(before.writes_per_second, half->slots.size(), slots_before);
  }
  give_slots(child.slots, operation.child);
  shards_.set(parent.group(), std::move(parent));
  shards_.set(operation.child, std::move(child));
  ++version_;
  return Answer{.operation = operation.id, .group = operation.child};
}

Result<Answer> Map::on(const AbandonOperation& command) {
  const Shard& shard = *TRY(known_shard(command.report.group));
  Operation operation = TRY(last_operation(shard, command.operation));
  const Answer answer{.operation = operation.id, .group = operation.child};
  if (operation.outcome == OperationOutcome::kAbandoned && operation.step == command.step) return answer;
  if (!operation.pending() || operation.step != command.step)
    return fail(ErrorCode::kRefused, fmt::format("operation {} is past the step '{}'; check `mneme cluster status`",
                                                 operation.id.value, name_of(command.step)));
  TRY(check_report(command.report));
  Shard changed = shard;
  TRY(apply_report(changed, command.report));
  if (step_was_made(changed, operation) || is_joint(changed.configuration()))
    return fail(
        ErrorCode::kRefused,
        fmt::format(
            "shard {} has completed the step '{}' of operation {}, or is about to; advance the operation instead",
            shard.group().value, name_of(operation.step), operation.id.value));
  if (operation.step != Step::kTransfer && changed.epoch() <= operation.epoch)
    return fail(ErrorCode::kRefused, fmt::format("shard {} is still at epoch {}, so operation {} may still be carried "
                                                 "out; its group must raise the epoch first",
                                                 shard.group().value, changed.epoch().value, operation.id.value));
  changed.operation->outcome = OperationOutcome::kAbandoned;
  store(shard, std::move(changed));
  return answer;
}

void Map::store(const Shard& shard, Shard changed) {
  Shard with_old_load = changed;
  with_old_load.last_report.number = shard.last_report.number;
  with_old_load.last_report.bytes = shard.last_report.bytes;
  with_old_load.last_report.writes_per_second = shard.last_report.writes_per_second;
  if (with_old_load != shard) ++version_;
  if (changed != shard) shards_.set(shard.group(), std::move(changed));
}

}  // namespace mneme::shard
