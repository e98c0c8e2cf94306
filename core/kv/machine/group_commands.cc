#include "core/kv/machine/group_commands.h"

#include <fmt/format.h>

#include "core/base/check.h"
#include "core/kv/executor/running_unit.h"
#include "core/kv/replies/errors.h"
#include "core/kv/state/session_id.h"
#include "core/kv/upkeep/reshard.h"

namespace mneme::kv {

namespace {

// Makes a reply of the function's result: OK or an error.
template <auto function>
void ok_or_failure(Args args, const MachineCall& call, std::string& out) {
  if (auto done = function(args, call); !done) return put_failure(out, done.error());
  protocol::put_ok(out);
}

void session_open(Args /*args*/, const MachineCall& call, std::string& out) {
  const SessionId id(call.own_id().value | (call.machine.store().rules->lock_escalation ? kUncutSession : 0));
  // A client has used this id without opening a session. The next entry will have another id.
  if (call.machine.sessions().all().contains(id.value))
    return protocol::put_error(out, fmt::format("ERR session {} exists already; open another one", id.value));
  call.machine.open_session(id);
  protocol::put_integer(out, static_cast<int64_t>(id.value));
}

void session_open_for(Args args, const MachineCall& call, std::string& out) {
  auto owner = decode_number(args[1]);
  if (!owner) return put_failure(out, owner.error());
  session_open(args, {call.machine, call.sink, session_owner_for(*owner)}, out);
}

void session_close(Args args, const MachineCall& call, std::string& out) {
  auto id = parse_integer(args[2]);
  if (!id) return protocol::put_error(out, kNotAnInteger);
  protocol::put_integer(
      out, call.machine.sessions().close(SessionId(static_cast<uint64_t>(*id)), call.machine.store().log_time_ms()));
}

void session_touch(Args args, const MachineCall& call, std::string& out) {
  auto id = decode_number(args[1]);
  if (!id) return put_failure(out, id.error());
  if (!call.machine.sessions().use(SessionId(*id), call.machine.store().log_time_ms()))
    return call.machine.table().refuse({Refusal::kUnknownSession, *id}, out);
  protocol::put_ok(out);
}

void map_alter(Args args, const MachineCall& call, std::string& out) {
  auto command = shard::decode_command(args[1]);
  if (!command) return put_failure(out, command.error());
  auto answer = call.machine.alter_map(*command);
  if (!answer) return put_failure(out, answer.error());
  protocol::put_bulk(out, encode_answer(*answer));
}

Result<void> shard_begin(Args args, const MachineCall& call) {
  const ShardState& present = call.machine.shard();
  const Epoch epoch(TRY(decode_number(args[1])));
  ShardState begun{epoch, epoch, TRY(decode_slots(args[2])),
                   TRY(shard::SlotRules::parse(args.size() > 3 ? args[3] : ""))};
  if (present.begun())
    return fail(ErrorCode::kExists, fmt::format("the group is a shard already, at epoch {}", present.epoch.value));
  if (!epoch || !begun.valid()) return fail(ErrorCode::kInvalid, "a new shard needs an epoch other than 0");
  // Slots may be given only to an empty group. A group with data was not created for this shard.
  if (!begun.slots.empty() && (call.machine.table().totals().keys > 0 || call.machine.sessions().size() > 0 ||
                               call.machine.sessions().forgotten()))
    return fail(ErrorCode::kRefused, "the group has data already; use a new group for the shard");
  const uint64_t seal = args.size() > 4 ? TRY(decode_number(args[4])) : 0;
  call.machine.set_shard(std::move(begun));
  call.machine.table().commits.locks.set_seal(seal);
  // This entry names an old cluster version, under which a checkpoint would not load the seal.
  call.machine.table().may_have_pages |= seal != 0;
  return {};
}

Result<void> shard_raise(Args args, const MachineCall& call) {
  const ShardState& present = call.machine.shard();
  const Epoch epoch(TRY(decode_number(args[1])));
  if (!epoch || epoch != present.epoch)
    return fail(ErrorCode::kRefused, fmt::format("the shard is at epoch {}, so epoch {} cannot be raised",
                                                 present.epoch.value, epoch.value));
  ShardState raised = present;
  raised.epoch = epoch.next();
  call.machine.set_shard(std::move(raised));
  return {};
}

Result<void> shard_divide(Args args, const MachineCall& call) {
  const ShardState& present = call.machine.shard();
  const SplitRequest request = TRY(SplitRequest::decode(args[1]));
  if (!request.epoch || request.epoch != present.epoch)
    return fail(ErrorCode::kRefused, fmt::format("the shard is at epoch {}, so it cannot be split at epoch {}",
                                                 present.epoch.value, request.epoch.value));
  const Epoch next = request.epoch.next();
  ShardState lower{next, next, present.slots, present.rules};
  ShardState upper{next, next, lower.slots.split_at(request.at), present.rules};
  if (lower.slots.empty() || upper.slots.empty())
    return fail(ErrorCode::kInvalid,
                fmt::format("slot {} does not divide the slots {} of the shard", request.at, present.slots.text()));
  auto child = std::make_unique<StateMachine>(call.machine.resources(), std::move(upper));
  child->set_applied(LogIndex(1));
  child->set_configuration(request.configuration);
  call.machine.table().split(request.at, child->table());
  call.machine.sessions().split(request.at, child->sessions());
  child->scripts() = call.machine.scripts();
  child->saver.inherit(call.machine.saver);
  call.machine.set_shard(std::move(lower));
  call.sink.split(request, std::move(child));
  return {};
}

Result<void> shard_unseal(Args args, const MachineCall& call) {
  if (call.machine.seal() == TRY(decode_number(args[1]))) call.machine.table().commits.locks.set_seal(0);
  return {};
}

// The caller has merged the Remainders of all old shards.
Result<void> shard_settle(Args args, const MachineCall& call) {
  const std::optional<Remainder> remainder = Remainder::decode(args[2]);
  if (!remainder || parse_integer(args[1]) != static_cast<int64_t>(call.machine.seal()) || call.machine.seal() == 0)
    return fail(ErrorCode::kRefused, "the shard is not staged by this attempt");
  Table& table = call.machine.table();
  call.machine.sessions().restore_forgotten(remainder->last_session);
  const int64_t script_time_us = remainder->script_time_us - 1000 * table.wall_minus_log_ms();
  call.machine.scripts().last_time_us =
      std::clamp<int64_t>(script_time_us, 0, 1000 * (table.log_time_ms() + kMaxScriptTimeLeadMs));
  table.commits.order = remainder->order;
  return {};
}

void convert_collection(Args args, RunningUnit& unit, std::string& out) {
  if (unit.table.serves(args[1]) && unit.table.commits.locks.find(args[1]) == nullptr) unit.table.convert(args[1]);
  protocol::put_ok(out);
}

}  // namespace

std::span<const CommandSpec> group_commands() {
  constexpr CommandFlags kFromNodes = kWrite | kInternal | kNoMulti;
  // clang-format off
  static constexpr CommandSpec kRows[] = {
    {"mneme.alter", 2, kFromNodes, 0, 0, 0, "mneme", "0.1.0", "Changes the shard map", map_alter},
    {"mneme.begin", -3, kFromNodes, 0, 0, 0, "mneme", "0.1.0", "Turns a group into a shard", ok_or_failure<shard_begin>},
    {"mneme.convert", 2, kFromNodes, 0, 0, 0, "mneme", "0.2.0", "Stores an old collection in pages", convert_collection},
    {"mneme.divide", 2, kFromNodes, 0, 0, 0, "mneme", "0.1.0", "Splits a shard", ok_or_failure<shard_divide>},
    {"mneme.open", 2, kFromNodes | kMeta | kDenyOom | kVersion3, 0, 0, 0, "mneme", "0.2.0", "Begins a user's session", session_open_for},
    {"mneme.raise", 2, kFromNodes, 0, 0, 0, "mneme", "0.1.0", "Raises a shard's epoch", ok_or_failure<shard_raise>},
    {"mneme.settle", 3, kFromNodes | kPassesSeal, 0, 0, 0, "mneme", "0.3.0", "Gives a staged shard what the old ones have beside keys", ok_or_failure<shard_settle>},
    {"mneme.touch", 2, kFromNodes | kMeta, 0, 0, 0, "mneme", "0.1.0", "Marks a session as used", session_touch},
    {"mneme.unseal", 2, kFromNodes | kPassesSeal, 0, 0, 0, "mneme", "0.3.0", "Lets a shard serve after a reshard", ok_or_failure<shard_unseal>},
    {"session|close", 3, kWriteFast | kNoMulti | kMeta | kNamesSession, 0, 0, 0, "mneme", "0.1.0", "Ends a session", session_close, {.subject = acl::categories({"connection"})}},
    {"session|open", 2, kGrowFast | kNoMulti | kMeta, 0, 0, 0, "mneme", "0.1.0", "Begins a session and answers its id", session_open, {.subject = acl::categories({"connection"})}},
  };
  // clang-format on
  return kRows;
}

}  // namespace mneme::kv
