// The commands about sessions and shards. core/kv/internal.h describes those that only nodes send.
#include <fmt/format.h>

#include "core/base/check.h"
#include "core/kv/errors.h"
#include "core/kv/machine/state_machine.h"
#include "core/kv/session_id.h"

namespace mneme::kv {

template <auto function>
void StateMachine::answer(Args args, const MachineCall& call) {
  if (auto done = (this->*function)(args, call); !done) return put_failure(call.out, done.error());
  protocol::put_ok(call.out);
}

void StateMachine::session_open(Args /*args*/, const MachineCall& call) {
  // A client has used this id without opening a session. The next entry will have another id.
  if (sessions_.all().contains(call.own_id.value))
    return protocol::put_error(call.out,
                               fmt::format("ERR session {} exists already; open another one", call.own_id.value));
  open_session(call.own_id);
  protocol::put_integer(call.out, static_cast<int64_t>(call.own_id.value));
}

void StateMachine::session_open_for(Args args, const MachineCall& call) {
  auto owner = decode_number(args[1]);
  if (!owner) return put_failure(call.out, owner.error());
  session_open(args, {id_at(session_owner_for(*owner)), call.sink, call.out});
}

void StateMachine::session_close(Args args, const MachineCall& call) {
  auto id = parse_integer(args[2]);
  if (!id) return protocol::put_error(call.out, kNotAnInteger);
  protocol::put_integer(call.out, sessions_.close(SessionId(static_cast<uint64_t>(*id)), log_time_ms()));
}

void StateMachine::session_touch(Args args, const MachineCall& call) {
  auto id = decode_number(args[1]);
  if (!id) return put_failure(call.out, id.error());
  if (!sessions_.use(SessionId(*id), log_time_ms()))
    return protocol::put_error(call.out, unknown_session(SessionId(*id)));
  protocol::put_ok(call.out);
}

uint64_t StateMachine::map_digest() const {
  if (!map_digest_) map_digest_ = map_.digest();
  return *map_digest_;
}

void StateMachine::map_alter(Args args, const MachineCall& call) {
  auto command = shard::decode_command(args[1]);
  if (!command) return put_failure(call.out, command.error());
  auto answer = map_.apply(*command);
  if (!answer) return put_failure(call.out, answer.error());
  map_digest_.reset();
  map_changed_ = true;
  protocol::put_bulk(call.out, encode_answer(*answer));
}

Result<void> StateMachine::shard_begin(Args args, const MachineCall& /*call*/) {
  const Epoch epoch(TRY(decode_number(args[1])));
  ShardState begun{epoch, epoch, TRY(decode_slots(args[2])),
                   TRY(shard::SlotRules::parse(args.size() > 3 ? args[3] : ""))};
  if (shard_.begun())
    return fail(ErrorCode::kExists, fmt::format("the group is a shard already, at epoch {}", shard_.epoch.value));
  if (!epoch || !begun.valid()) return fail(ErrorCode::kInvalid, "a new shard needs an epoch other than 0");
  // Slots may be given only to an empty group. A group with data was not created for this shard.
  if (!begun.slots.empty() && (table_.totals().keys > 0 || sessions_.size() > 0 || sessions_.forgotten()))
    return fail(ErrorCode::kRefused, "the group has data already; use a new group for the shard");
  set_shard(std::move(begun));
  return {};
}

Result<void> StateMachine::shard_raise(Args args, const MachineCall& /*call*/) {
  const Epoch epoch(TRY(decode_number(args[1])));
  if (!epoch || epoch != shard_.epoch)
    return fail(ErrorCode::kRefused,
                fmt::format("the shard is at epoch {}, so epoch {} cannot be raised", shard_.epoch.value, epoch.value));
  ShardState raised = shard_;
  raised.epoch = epoch.next();
  set_shard(std::move(raised));
  return {};
}

Result<void> StateMachine::shard_divide(Args args, const MachineCall& call) {
  const SplitRequest request = TRY(SplitRequest::decode(args[1]));
  if (!request.epoch || request.epoch != shard_.epoch)
    return fail(ErrorCode::kRefused, fmt::format("the shard is at epoch {}, so it cannot be split at epoch {}",
                                                 shard_.epoch.value, request.epoch.value));
  const Epoch next = request.epoch.next();
  ShardState lower{next, next, shard_.slots, shard_.rules};
  ShardState upper{next, next, lower.slots.split_at(request.at), shard_.rules};
  if (lower.slots.empty() || upper.slots.empty())
    return fail(ErrorCode::kInvalid,
                fmt::format("slot {} does not divide the slots {} of the shard", request.at, shard_.slots.text()));
  auto child = std::make_unique<StateMachine>(table_.cache(), std::move(upper));
  child->applied_ = LogIndex(1);
  child->set_configuration(request.configuration);
  table_.split(request.at, child->table_);
  sessions_.split(request.at, child->sessions_);
  child->scripts_ = scripts_;
  child->saved_loans_ = saved_loans_;
  child->unit_.last_script_time_us = unit_.last_script_time_us;
  set_shard(std::move(lower));
  call.sink.split(request, std::move(child));
  return {};
}

namespace {

void convert_collection(Args args, RunningUnit& unit, std::string& out) {
  if (unit.table.serves(args[1]) && unit.table.loans.locks.find(args[1]) == nullptr) unit.table.convert(args[1]);
  protocol::put_ok(out);
}

}  // namespace

std::span<const CommandSpec> StateMachine::commands() {
  constexpr uint32_t kFromNodes = kWrite | kInternal | kNoMulti;
  // clang-format off
  static constexpr CommandSpec kRows[] = {
    {"mneme.alter", 2, kFromNodes, 0, 0, 0, "mneme", "0.1.0", "Changes the shard map", &StateMachine::map_alter},
    {"mneme.begin", -3, kFromNodes, 0, 0, 0, "mneme", "0.1.0", "Turns a group into a shard", &StateMachine::answer<&StateMachine::shard_begin>},
    {"mneme.convert", 2, kFromNodes, 0, 0, 0, "mneme", "0.2.0", "Stores an old collection in pages", convert_collection},
    {"mneme.divide", 2, kFromNodes, 0, 0, 0, "mneme", "0.1.0", "Splits a shard", &StateMachine::answer<&StateMachine::shard_divide>},
    {"mneme.open", 2, kFromNodes | kMeta | kDenyOom | kVersion3, 0, 0, 0, "mneme", "0.2.0", "Begins a user's session", &StateMachine::session_open_for},
    {"mneme.raise", 2, kFromNodes, 0, 0, 0, "mneme", "0.1.0", "Raises a shard's epoch", &StateMachine::answer<&StateMachine::shard_raise>},
    {"mneme.touch", 2, kFromNodes | kMeta, 0, 0, 0, "mneme", "0.1.0", "Marks a session as used", &StateMachine::session_touch},
    {"session|close", 3, kWriteFast | kNoMulti | kMeta | kNamesSession, 0, 0, 0, "mneme", "0.1.0", "Ends a session", &StateMachine::session_close, {.subject = acl::categories({"connection"})}},
    {"session|open", 2, kGrowFast | kNoMulti | kMeta, 0, 0, 0, "mneme", "0.1.0", "Begins a session and answers its id", &StateMachine::session_open, {.subject = acl::categories({"connection"})}},
  };
  // clang-format on
  return kRows;
}

}  // namespace mneme::kv
