// The steps of core/kv/locks/command_order.h, on the meta group and on the shards. CommandOrder has no undo, so each
// function changes it last.
#include "core/kv/commands/rows.h"
#include "core/kv/executor/blocker.h"
#include "core/kv/executor/running_unit.h"
#include "core/kv/table/reading.h"
#include "core/kv/transactions/messages.h"
#include "core/protocol/reply.h"
#include "core/store/probes.h"

namespace mneme::kv {

namespace {

uint64_t number_of_command(Args args) { return static_cast<uint64_t>(parse_integer(args[1]).value_or(0)); }

void order_command(Args args, RunningUnit& unit, std::string& out) {
  CommitState& commits = unit.table.commits;
  // The meta group has been a primary, so the sender has yet to learn that such commands now take shard locks.
  const bool has_escalations = commits.locks.newest_age() != 0;
  protocol::put_integer(out, has_escalations ? 0 : static_cast<int64_t>(commits.order.add(args[1])));
}

void await_turn(Args args, Reading& reading, std::string& out) {
  const CommandOrder::Pending& pending = reading.store.commits.order.pending();
  reading.is_locked = !pending.empty() && pending.begin()->first < number_of_command(args);
  protocol::put_integer(out, reading.is_locked ? 0 : 1);
}

void apply_command(Args args, RunningUnit& unit, std::string& out) {
  Table& table = unit.table;
  CommandOrder& order = table.commits.order;
  const uint64_t number = number_of_command(args);
  const auto command = decode_word<OrderedCommand>(args[2]);
  std::string reply;
  const CommandSpec* spec =
      command && !command->words.empty() ? store_commands().check(command->words, reply) : nullptr;
  if (spec == nullptr || !spec->is(kOrdered) || number == 0)
    return protocol::put_error(out, "ERR the command for all shards is malformed");
  if (!table.shard->begun()) return table.refuse({Refusal::kWrongShard}, out);
  if (!order.has_applied(command->cluster, number)) {
    if (const Refusal blocker = lock_before(table, *spec, command->words)) return table.refuse(blocker, out);
    // The shards' budgets may differ. Libraries have a bound of their own.
    table.meter.lift_budget();
    table.database = command->database;
    // A numbered command cannot be refused. Its node saw no restore, so the command is ordered before the restore, when
    // the shard was empty. Skip it; the other shards have its reply.
    if (!table.restore_mark.is_loading || !waits_for_restore(*spec)) unit.execute(*spec, command->words, reply);
    if (unit.must_wait()) return;
    order.note_applied(command->cluster, number, std::move(reply));
    table.cache()->reached(Probe::ordered_command_applied);
  }
  protocol::put_bulk(out, encode_word(OrderedReply{table.shard->slots.size(), order.reply_to(number)}));
}

void finish_command(Args args, RunningUnit& unit, std::string& out) {
  unit.table.commits.order.finish(number_of_command(args));
  protocol::put_ok(out);
}

}  // namespace

std::span<const CommandSpec> order_commands() {
  constexpr CommandFlags kStep = kInternal | kCommitStep | kNoScript | kNoMulti | kVersion4;
  // clang-format off
  static constexpr CommandSpec kRows[] = {
    {"mneme.apply", 3, kStep | kWrite | kLongArgument, 0, 0, 0, "mneme", "0.3.0", "Executes a numbered command for all shards", apply_command},
    {"mneme.done", 2, kStep | kWrite, 0, 0, 0, "mneme", "0.3.0", "Ends a command that all shards have executed", finish_command},
    {"mneme.order", 2, kStep | kWrite | kLongArgument, 0, 0, 0, "mneme", "0.3.0", "Numbers a command for all shards", order_command},
    {"mneme.turn", 2, kStep | kRead, 0, 0, 0, "mneme", "0.3.0", "Waits for the earlier commands for all shards", await_turn},
  };
  // clang-format on
  return kRows;
}

}  // namespace mneme::kv
