#include "core/kv/executor/executor.h"

#include <tuple>

#include "core/base/check.h"
#include "core/base/hash.h"
#include "core/kv/costs/work.h"
#include "core/kv/replies/errors.h"
#include "core/protocol/reply.h"

namespace mneme::kv {

namespace {

constexpr size_t kMaxGuesses = 4;  // The bound applies to each command.

// Returns the table's meter. Seals the table's runs before the meter gets the lane, so that sealing does not pause.
Meter& meter_for(Table& table, const Lane* lane) {
  if (lane != nullptr && !table.is_private) table.contents.runs.seal();
  return table.meter;
}

}  // namespace

void Executor::set_listeners(std::string_view audience, const WantedEffects& wanted) {
  unit_.audience = audience;
  unit_.shows_script_calls = wanted.script_words;
  unit_.table.events = wanted.events != nullptr ? &unit_.effects.events : nullptr;
  if (wanted.events != nullptr) unit_.effects.events.listen(*wanted.events, unit_.table.tuning->event_bytes);
}

Executor::Attempt::Attempt(Executor& executor, const Meter::Terms& metered, const Terms& terms)
    : unit_(executor.unit_),
      table_(unit_.table),
      replies_(executor.replies_),
      metered_(meter_for(table_, metered.lane), metered),
      terms_(terms),
      overruns_before_(unit_.overruns) {
  table_.lookups = {};
  table_.expired = {};
  unit_.committed_replies.reset();
}

Executor::Attempt::~Attempt() {
  if (!is_finished_ && table_.meter.lane() != nullptr) {
    const Meter::Attempt without_lane(table_.meter, {});  // a destructor must not suspend
    table_.journal.undo();
  }
  replies_.clear();
  if (!unit_.effects.is_empty()) unit_.effects.clear();
}

// On a coordinator's copies, each attempt costs round trips. So after a missing page the later commands still run, to
// collect their own misses.
bool Executor::Attempt::goes_on() const {
  return !was_stopped_ ||
         (unit_.copies != nullptr && !table_.meter.needs_lane() && table_.meter.exceeded() == Meter::Limit::kNone);
}

void Executor::Attempt::execute(Args args, const CommandMeta& meta) {
  table_.refusal.reason = Refusal::kNone;
  try {
    if (goes_on()) dispatch(args, meta, replies_.buffer());
  } catch (const Meter::Stop&) {
    was_stopped_ = true;
  }
  replies_.end_reply(table_.refusal);
}

UnitReplies Executor::Attempt::take_replies() {
  terms_.seed += replies_.size();
  write_reply_bytes_ = 0;
  unit_.overruns = 0;
  return std::exchange(replies_, {});
}

void Executor::Attempt::dispatch(Args args, const CommandMeta& meta, std::string& out) {
  const Tuning& tuning = *table_.tuning;
  const CommandSpec* spec = store_commands().check(args, out, Sender::kNode);
  if (spec == nullptr || unit_.is_aborted || unit_.blocker) return;
  if ((meta.flags & kInTransaction) && spec->is(kNoMulti)) return protocol::put_error(out, kNotInTransaction);
  if (const auto* function = std::get_if<MachineFunction>(&spec->execute)) {
    CHECK(terms_.group != nullptr);
    return (*function)(args, *terms_.group, out);
  }
  const size_t begin = out.size();
  unit_.begin_command(meta.database, terms_.position + replies_.size(), mix(terms_.seed + replies_.size()));
  table_.databases = meta.databases();
  unit_.permissions = meta.permissions;
  unit_.is_on_full_disk = (meta.flags & kOnFullDisk) != 0;
  unit_.reports_reads = (meta.flags & kReportsReads) != 0;
  unit_.key_user = {.is_untouching = meta.is_untouching, .counts = terms_.counts_uses};
  if (!spec->is(kRead))
    write(*spec, args, out);
  else if (terms_.is_heard && begin <= tuning.reply_bytes)
    read(*spec, args, out);
  else
    return protocol::put_error(out, kReplyTooLong);
  const size_t bytes = out.size() - begin;
  if (bytes <= limits::kKiB) return;
  // A session keeps no replies of that size, so it does not matter that replicas differ in their limits.
  const bool lacks_room =
      spec->is(kScript) && begin > tuning.kept_reply_bytes && out.size() > table_.cache()->reply_limit;
  if (!drops_reply(begin, bytes, tuning.reply_bytes) && terms_.is_heard && !lacks_room) return;
  out.resize(begin);
  protocol::put_error(out, spec->is(kRead) ? kReplyTooLong : kReplyDropped);
}

// The reply of a write should not be dropped, so it counts against the budget of the commands after it. The replies of
// scripts have a local bound instead.
void Executor::Attempt::write(const CommandSpec& spec, Args args, std::string& out) {
  const size_t begin = out.size();
  if (write_reply_bytes_ > 0) table_.meter.reserve(bytes_of_replying(write_reply_bytes_));
  run(spec, args, out);
  replicated_reply_bytes_ += out.size() - begin;
  if (!spec.is(kScript)) write_reply_bytes_ += out.size() - begin;
}

// Not all replicas execute a read, so a read that exceeds the budget must not undo its unit. All reads of an entry
// share one budget.
void Executor::Attempt::read(const CommandSpec& spec, Args args, std::string& out) {
  Meter& meter = table_.meter;
  const size_t begin = out.size();
  meter.check();
  const Meter::Aside aside(meter, terms_.read_work);
  try {
    run(spec, args, out);
  } catch (const Meter::Stop&) {
    if (meter.exceeded() == Meter::Limit::kNone) throw;
  }
  if (meter.exceeded() == Meter::Limit::kNone) {
    terms_.read_work = meter.work();
    return;
  }
  terms_.read_work = Meter::kNoLimit + 1;
  out.resize(begin);
  table_.refuse(meter.overrun(), out);
}

void Executor::Attempt::run(const CommandSpec& spec, Args args, std::string& out) {
  if (unit_.copies != nullptr && !was_stopped_)
    run_with_guesses(spec, args, out);
  else
    unit_.execute(spec, args, out);
}

// After a miss, writes have no effect. So a pipeline of scripts that each take the next job would learn one name in
// each round trip. Instead the attempt goes on as if the missed keys were absent, and its coordinator discards the
// result.
void Executor::Attempt::run_with_guesses(const CommandSpec& spec, Args args, std::string& out) {
  const size_t begin = out.size();
  const auto before = std::tuple(unit_.overruns, table_.database, table_.pick);
  for (size_t guesses = 0;; ++guesses) {
    const RunningUnit::Savepoint savepoint = unit_.savepoint();
    unit_.execute(spec, args, out);
    if (guesses == kMaxGuesses || !table_.residency.has_missed() || unit_.copies->pass_missed_members()) return;
    std::tie(unit_.overruns, table_.database, table_.pick) = before;
    unit_.undo_to(savepoint);
    if (!unit_.copies->guess_absent()) return;
    out.resize(begin);
  }
}

Executor::Ending Executor::Attempt::end() {
  const bool is_exceeded = table_.meter.exceeded() != Meter::Limit::kNone;
  if (unit_.must_wait() || (was_stopped_ && !is_exceeded)) return ending_ = Ending::kRepeat;
  // Where a unit is stopped depends on the pauses, so only its budget counts.
  if (is_exceeded) return ending_ = Ending::kOverBudget;
  return ending_ = unit_.blocker ? Ending::kBlocked : Ending::kDone;
}

void Executor::Attempt::finish(bool wants_changed_keys) {
  const Ending how = ending_;
  Effects& effects = unit_.effects;
  if (how == Ending::kBlocked || how == Ending::kOverBudget) {
    const Refusal refusal = how == Ending::kBlocked ? unit_.blocker : table_.meter.overrun();
    put_refusal(replies_.replace_all(refusal), refusal);
  }
  if (how != Ending::kDone) unit_.undo();
  if (how == Ending::kOverBudget) effects.exceeded_limit = error_message_of(replies_.refusal(0));
  if (unit_.is_aborted) protocol::put_null_array(replies_.replace_all());
  effects.lookups = table_.lookups;
  if (wants_changed_keys)
    effects.has_changed_all =
        table_.journal.for_each_written([&](uint64_t hash) { effects.changed_keys.push_back(hash); });
  if (how != Ending::kRepeat && unit_.copies == nullptr) unit_.commit();
  is_finished_ = true;
}

}  // namespace mneme::kv
