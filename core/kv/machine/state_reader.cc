#include "core/kv/machine/state_reader.h"

#include "core/base/check.h"
#include "core/kv/costs/work.h"
#include "core/kv/executor/idle_write.h"
#include "core/kv/machine/admission.h"
#include "core/kv/table/demand.h"
#include "core/kv/table/reading.h"
#include "core/kv/table/reply_charges.h"

namespace mneme::kv {

namespace {

// Sets EntryClock::true_read_ms for one read, which may end by an exception.
class TrueTimeRead {
 public:
  TrueTimeRead(EntryClock& clock, int64_t now_ms)
      : clock_(clock), outer_ms_(std::exchange(clock.true_read_ms, now_ms)) {}
  ~TrueTimeRead() { clock_.true_read_ms = outer_ms_; }
  TrueTimeRead(const TrueTimeRead&) = delete;
  TrueTimeRead& operator=(const TrueTimeRead&) = delete;

 private:
  EntryClock& clock_;
  const int64_t outer_ms_;  // The value of another read that is suspended in a lane.
};

}  // namespace

// An internal read may feed a write, which must see the stored times: a participant's fetch does, and so does a page of
// SCAN, by which the import finds the keys whose times it releases.
bool StateReader::reads_true_times(const Command& command) const {
  return table_.cache()->has_held_times && options_.shows_true_times && !command.spec.is(kInternal);
}

ReadResult StateReader::read(const Command& command, std::shared_ptr<Demand>& demand, std::string& out) {
  CHECK(!table_.clock.in_entry());
  table_.refusal.reason = Refusal::kNone;
  // The writes of an import must find the keys that reads do not show any more.
  if (command.spec.is(kWrite) && table_.cache()->has_held_times) return ReadResult::kWrites;
  if (!state_.has_all_slots() && !serves(table_, command.spec, command.args)) {
    table_.refuse({Refusal::kWrongShard}, out);
    return ReadResult::kDone;
  }
  if (table_.restore_mark.is_loading && waits_for_restore(command.spec)) {
    table_.refuse({Refusal::kRestoring}, out);
    return ReadResult::kDone;
  }
  if (command.lock_holder) {
    // A listing needs the lock only until it has its snapshot.
    const bool has_listed = demand && demand->listed.contains(command.position);
    const Lock* lock = table_.commits.locks.of_shard();
    if (!has_listed && (lock == nullptr || lock->transaction.number != *command.lock_holder)) {
      table_.refuse({Refusal::kWrongShard}, out);
      return ReadResult::kDone;
    }
  } else if (options_.heeds_locks && table_.commits.locks.count() > 0) {
    if (const Refusal blocker = lock_before(table_, command.spec, command.args, options_.last_lock_id)) {
      table_.refuse(blocker, out);
      return ReadResult::kLocked;
    }
  }
  table_.database = command.database;
  table_.rules = &rules_for_reads(options_.cluster_version);
  return command.spec.lists() ? list(command, demand, out) : read_keys(command, demand, out);
}

ReadResult StateReader::read_keys(const Command& command, std::shared_ptr<Demand>& demand, std::string& out) {
  Meter& meter = table_.meter;
  Reading reading{.store = table_, .now_ms = std::max(options_.now_ms, table_.log_time_ms()), .pick = command.pick};
  const TrueTimeRead times(table_.clock, reads_true_times(command) ? reading.now_ms : 0);
  const size_t begin = out.size();
  table_.lookups = lookups_;
  bool was_stopped = false;
  bool needs_entry = false;
  try {
    const ReplyReport report(meter, out, table_.max_reply_bytes());
    const UseRecorder::Command using_keys(table_.uses, command.spec, {.is_untouching = command.is_untouching});
    if (const auto* read = std::get_if<ReadFunction>(&command.spec.execute))
      (*read)(command.args, reading, out);
    else
      needs_entry = !answer_if_idle(command.spec, command.args, reading, out);
    CHECK(table_.journal.is_empty());
    // Each turn repeats the reads that wait for a lock. If they used up the turn's work, the replica would never become
    // idle.
    if (!reading.is_locked)
      meter.spend_unpriced(work_of_command(command.args.size()) + work_of_reading(out.size() - begin));
  } catch (const Meter::Stop&) {
    was_stopped = true;
    out.resize(begin);
  }
  meter.end_command();
  if (reading.is_locked) return ReadResult::kLocked;
  if (!command.spec.is(kInternal)) lookups_ = table_.lookups;
  if (take_misses(table_, demand))
    return was_stopped && meter.needs_lane() ? ReadResult::kTooSlow : ReadResult::kWaiting;
  if (needs_entry) return ReadResult::kWrites;
  if (was_stopped && meter.exceeded() == Meter::Limit::kNone) return ReadResult::kTooSlow;
  if (was_stopped) table_.refuse(meter.overrun(), out);
  return reading.expiry_due ? ReadResult::kExpiryDue : ReadResult::kDone;
}

ReadResult StateReader::list(const Command& command, std::shared_ptr<Demand>& demand, std::string& out) {
  const auto listed = demand_in(demand, table_).listed.extract(command.position);
  if (!listed) {
    auto wanted =
        Demand::ListCommand::of(table_, command.spec, command.args, command.position, options_.now_ms, command.pick);
    wanted.listing.reads_true_times = reads_true_times(command);
    demand->want(std::move(wanted));
    return ReadResult::kWaiting;
  }
  out += listed.mapped().reply;
  return listed.mapped().expiry_due ? ReadResult::kExpiryDue : ReadResult::kDone;
}

}  // namespace mneme::kv
