// The commands that lenders and homes execute. messages.h lists them, and loan.h has the protocol.
//
// A unit that misses is undone, but LoanState has no undo. So each function changes that state last.
#include <algorithm>

#include "core/base/store_probes.h"
#include "core/kv/commands/rows.h"
#include "core/kv/commands/scripting/libraries.h"
#include "core/kv/executor/running_unit.h"
#include "core/kv/table/reading.h"
#include "core/kv/transactions/changes.h"
#include "core/kv/transactions/excerpts.h"

namespace mneme::kv {

namespace {

constexpr std::string_view kMalformedLoanWord = "ERR the command of a loan is malformed";

bool serves_keys(const Store& store, Args keys) {
  return std::ranges::all_of(keys, [&](std::string_view key) { return store.serves(key); });
}

void lend_keys(Args args, RunningUnit& unit, std::string& out) {
  Table& table = unit.table;
  const auto claim = decode_word<Claim>(args[1]);
  const Args keys = args.subspan(2);
  if (!claim) return protocol::put_error(out, kMalformedLoanWord);
  if (!serves_keys(table, keys)) return table.refuse({Refusal::kWrongShard}, out);
  Locks& locks = table.loans.locks;
  const LendVerdict verdict = locks.lend(claim->loan, claim->age, keys, table.log_time_ms());
  // The keys may change long before their RETURN arrives.
  if (verdict == LendVerdict::kTake)
    for (const std::string_view key : keys)
      table.recent_changes.add(table.clock, key, table.tuning->recent_change_bytes);
  protocol::put_bulk(out, encode_word(LendReply{verdict, locks.newest_age(), table.loans.round(), table.log_time_ms(),
                                                table.wall_minus_log_ms(), unit.script_time_us()}));
}

void await_keys(Args args, Reading& reading, std::string& out) {
  const auto await = decode_word<Await>(args[1]);
  if (!await) return protocol::put_error(out, kMalformedLoanWord);
  const Locks& locks = reading.store.loans.locks;
  const auto& [loan, age] = await->claim;
  if (await->keeps_locks)
    reading.is_locked = locks.judge(loan, age, args.subspan(2), reading.now_ms) == LendVerdict::kWait;
  else if (age != kAgeOfPlainCommand)
    reading.is_locked = locks.judge(loan, age, args.subspan(2), reading.now_ms) != LendVerdict::kTake;
  else if (await->grant == 0)
    reading.is_locked = locks.stops_writes(reading.now_ms);
  else
    reading.is_locked =
        std::ranges::any_of(locks.all(), [&](const auto& one) { return one.second.grant == await->grant; });
  protocol::put_ok(out);
}

void add_script_entries(const ScriptTable& scripts, const WantedScript& wanted, std::vector<ScriptEntry>& entries) {
  for (const std::string& name :
       wanted.is_function ? entries_of_function(scripts.all(), wanted.name) : std::vector<std::string>{wanted.name})
    if (const auto found = scripts.all().find(name); found != scripts.all().end())
      entries.push_back({name, wanted.needs_source ? *found->second.source : std::string()});
}

void fetch_parts(Args args, Reading& reading, std::string& out) {
  Store& store = reading.store;
  const auto fetch = decode_word<Fetch>(args[1]);
  if (!fetch) return protocol::put_error(out, kMalformedLoanWord);
  for (const WantedPart& wanted : fetch->parts)
    if (const Lock* lock = store.loans.locks.find(wanted.key); lock == nullptr || lock->loan != fetch->loan)
      return store.refuse({Refusal::kWrongShard}, out);
  FetchReply reply;
  auto bytes_left = static_cast<int64_t>(std::min<uint64_t>(fetch->most_bytes, limits::kMaxReplyBytes));
  for (const WantedPart& wanted : fetch->parts) {
    reply.excerpts.push_back(read_excerpt(store, wanted, std::min(fetch->margin_bytes, fetch->most_bytes), bytes_left));
    if (bytes_left < 0) return store.refuse({Refusal::kOverMemory, fetch->most_bytes}, out);
  }
  for (const WantedScript& wanted : fetch->scripts) add_script_entries(*store.scripts, wanted, reply.scripts);
  protocol::put_bulk(out, encode_word(reply));
}

bool is_still_lent(const Table& table, const LoanId& loan, const Repayment& repayment) {
  const Lock* lock = table.loans.locks.find(repayment.key);
  if (lock == nullptr || lock->loan != loan) return false;
  return lock->grant == repayment.grant || (repayment.grant == 0 && repayment.changes.empty());
}

// Applies the changes and unlocks the keys. False, and no change of the locks: the unit must be repeated.
bool repay(RunningUnit& unit, const LoanId& loan, const Repayments& repayments) {
  Table& table = unit.table;
  table.meter.lift_budget();  // the loan has committed, so no limit may refuse it
  const size_t events = unit.savepoint().events;
  for (const Repayment& repayment : repayments)
    if (is_still_lent(table, loan, repayment)) apply_changes(table, repayment.key, repayment.changes);
  if (table.events != nullptr) table.events->undo(events);  // the coordinator has those of the unit
  if (unit.must_wait()) return false;
  for (const Repayment& repayment : repayments)
    if (is_still_lent(table, loan, repayment)) table.loans.locks.unlock(repayment.key, table.log_time_ms());
  return true;
}

void commit_loan(Args args, RunningUnit& unit, std::string& out) {
  Table& table = unit.table;
  const auto commit = decode_word<Commit>(args[1]);
  if (!commit) return protocol::put_error(out, kMalformedLoanWord);
  if (!serves_keys(table, args.subspan(2))) return table.refuse({Refusal::kWrongShard}, out);
  std::string is_returned;
  if (commit->loan.round == table.loans.round()) {
    Repayments own;
    Repayments owed;
    for (const Repayment& repayment : commit->repayments) {
      is_returned += table.serves(repayment.key) ? '\1' : '\0';
      if (is_returned.back() != 0)
        own.push_back(repayment);
      else if (!repayment.changes.empty())
        owed.push_back(repayment);
    }
    if (!repay(unit, commit->loan, own)) return;
    if (!owed.empty()) table.loans.add_debt(commit->loan, encode_word(owed));
    for (const auto& [sha, source] : commit->scripts)
      if (ScriptTable::is_script(sha)) unit.scripts.remember(sha, source, table.tuning->eval_script_bytes);
    unit.replies_of_loan = commit->replies;
  } else {
    table.cache()->reached(Probe::loan_of_old_round);
  }
  for (const LoanId& paid : commit->paid) table.loans.forget(paid);
  protocol::put_bulk(out, encode_word(CommitReply{commit->loan, table.loans.round(), is_returned}));
}

void return_keys(Args args, RunningUnit& unit, std::string& out) {
  Table& table = unit.table;
  const auto returned = decode_word<Return>(args[1]);
  if (!returned) return protocol::put_error(out, kMalformedLoanWord);
  if (!std::ranges::all_of(returned->repayments, [&](const Repayment& one) { return table.serves(one.key); }))
    return table.refuse({Refusal::kWrongShard}, out);
  if (!repay(unit, returned->loan, returned->repayments)) return;
  if (returned->reserving != 0)
    for (const Repayment& one : returned->repayments)
      table.loans.locks.reserve(one.key, returned->reserving, table.log_time_ms());
  protocol::put_ok(out);
}

void resolve_loan(Args args, RunningUnit& unit, std::string& out) {
  const auto loan = decode_word<LoanId>(args[1]);
  if (!loan) return protocol::put_error(out, kMalformedLoanWord);
  protocol::put_integer(out, unit.table.loans.resolve(*loan) ? 1 : 0);
}

void forget_debts(Args args, RunningUnit& unit, std::string& out) {
  for (const std::string_view word : args.subspan(1))
    if (const auto loan = decode_word<LoanId>(word)) unit.table.loans.forget(*loan);
  protocol::put_ok(out);
}

void change_barrier(Args args, RunningUnit& unit, std::string& out) {
  constexpr uint64_t kLongestBarrierMs = 60'000;
  const auto change = decode_word<BarrierChange>(args[1]);
  if (!change || change->duration_ms > kLongestBarrierMs) return protocol::put_error(out, kMalformedLoanWord);
  Locks& locks = unit.table.loans.locks;
  const Barrier barrier{unit.table.log_time_ms() + static_cast<int64_t>(change->duration_ms), change->stops_writes};
  const int64_t until_ms =
      change->duration_ms == 0 ? locks.lift_barrier(change->id) : locks.raise_barrier(change->id, barrier);
  const Lock* oldest = locks.oldest();
  protocol::put_bulk(
      out, encode_word(BarrierReply{until_ms, unit.table.shard->slots.size(), oldest != nullptr ? oldest->grant : 0}));
}

}  // namespace

std::span<const CommandSpec> loan_commands() {
  constexpr uint64_t kStep = kInternal | kLoanStep | kNoScript | kVersion4;
  // clang-format off
  static constexpr CommandSpec kRows[] = {
    {"mneme.await", -2, kStep | kRead, 2, -1, 1, "mneme", "0.2.0", "Waits until keys are no longer locked", await_keys},
    {"mneme.barrier", 2, kStep | kWrite | kNoMulti, 0, 0, 0, "mneme", "0.2.0", "Stops loans for a while, or admits them again", change_barrier},
    {"mneme.fetch", 2, kStep | kRead | kLongArgument | kLongReply | kReturnsAnyValue | kNoMulti, 0, 0, 0, "mneme", "0.2.0", "Returns parts of lent keys", fetch_parts},
    {"mneme.paid", -2, kStep | kWrite | kNoMulti, 0, 0, 0, "mneme", "0.2.0", "Drops debts that are paid", forget_debts},
    {"mneme.lend", -2, kStep | kWrite, 2, -1, 1, "mneme", "0.2.0", "Locks keys for a loan", lend_keys},
    {"mneme.resolve", 2, kStep | kWrite | kNoMulti, 0, 0, 0, "mneme", "0.2.0", "Ends a loan unless it has committed", resolve_loan},
    {"mneme.return", 3, kStep | kWrite | kLongArgument, 2, 2, 1, "mneme", "0.2.0", "Changes and unlocks lent keys", return_keys},
    {"mneme.run", -2, kStep | kWrite | kLongArgument, 2, 2, 1, "mneme", "0.2.0", "Commits a loan", commit_loan},
  };
  // clang-format on
  return kRows;
}

}  // namespace mneme::kv
