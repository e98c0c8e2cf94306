// The clock by which the keys of one group expire: log time.
//
// Log time advances as fast as true time, whichever replica leads and however few entries the group has. Every replica
// has an estimate that advances with its monotonic clock, and sends it with every Raft message. The delay of a message
// makes the estimate in it too low, never too high, so as a rule a replica adopts an estimate above its own. A new
// leader has heard from a majority of the voters, so its estimate continues that of the last leader.
//
// After a process start, a replica does not know how long it was down. It estimates log time from its wall clock and
// its last log entry, which has both the log time and the wall time of its proposal. The replica does not send this
// estimate, and replaces it by the first one that it receives. If it is elected before it receives one, no majority was
// running, and its own estimate becomes the group's time.
//
// Then a replica that was cut off, but kept running, may have a higher estimate. If the group adopted it, log time
// would jump, and keys written since the election would expire early. So an estimate names the term in which such a
// leader last began it, and replaces every estimate that began in an earlier term.
//
// A leader's entries already carry its estimate, so that estimate must neither go back nor jump. If a returning replica
// has one that began later, or is far higher because the leader's came from a late message, the leader keeps its own
// and names its present term in it. The other replicas then follow.
//
// Monotonic clocks drift apart while a group is quiescent or a replica is cut off: at 100 ppm, by 8.6 s a day. If the
// leader then adopted a follower's higher estimate, the keys that it has just written would expire early. So an
// estimate is *stale* if, for `fresh_for`, its replica has neither led nor received a fresh estimate. Among estimates
// that began in the same term, a fresh one may lower a stale one, and never adopts one. A leader that is elected with a
// stale estimate keeps its value, and names its own term in it.
//
// A replica that returns while the group has no leader can still make log time jump: by its drift, or by the delay of a
// late message from which the others have their estimates.
//
//   LogClock clock(LogClock::reckon(log_ms, proposed_ms, wall), now);
//   clock.hear(theirs, now);          // with every message; hear_as_leader() while this replica leads
//   clock.lead(term, at_least, now);  // once in each term in which this replica leads
//   clock.refresh(now);               // before each other call while this replica leads
//   clock.read(now)                   // the time to stamp on proposals and to compare with the expiry of keys
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>

#include "core/base/time.h"
#include "core/store/ids.h"
#include "core/store/limits.h"
#include "core/store/tuning.h"

namespace mneme::replica {

// A replica's estimate of log time, as it is sent to others.
struct LogTime {
  int64_t ms = 0;      // 0: not known
  Term begun;          // the term of the last leader that began with an unknown or stale estimate; 0: none did
  bool stale = false;  // the sender has not compared its estimate with a fresh one for `fresh_for`
};

// All log times are in milliseconds since the Unix epoch, from 1 to limits::kMaxTimeMs.
class LogClock {
 public:
  // Estimates log time after a process start. `log_ms`, `proposed_ms`: the log time of the last entry, and the
  // proposer's wall time. `wall`: this node's wall time now.
  static int64_t reckon(int64_t log_ms, int64_t proposed_ms, WallTime wall) {
    const int64_t passed = std::clamp(wall.ms, int64_t{1}, limits::kMaxTimeMs) - proposed_ms;
    return std::clamp(log_ms + std::max<int64_t>(passed, 0), int64_t{1}, limits::kMaxTimeMs);
  }

  LogClock(int64_t reckoned_ms, Instant now, Duration fresh_for = Tuning().fresh_log_time)
      : fresh_for_(fresh_for), ms_(reckoned_ms), at_(now) {}

  int64_t read(Instant now) const {
    return now <= at_ ? ms_ : std::min<int64_t>(ms_ + (now - at_) / 1ms, limits::kMaxTimeMs);
  }
  // The log time to send to other replicas; not known while the estimate comes only from the wall clock.
  LogTime known(Instant now) const { return known_ ? LogTime{read(now), begun_, is_stale(now)} : LogTime{}; }

  // Takes the known() of another replica, which was read at `now` or earlier.
  void hear(LogTime time, Instant now) {
    if (time.ms == 0) return;
    if (!known_ || time.begun > begun_) return replace(time, now);
    if (time.begun < begun_) return;
    if (time.stale) {
      if (is_stale(now) && time.ms > read(now)) replace(time, now);
      return;
    }
    // Setting the clock to its own time would lose a fraction of a millisecond with every message.
    if (const int64_t ms = std::max(time.ms, read(now) - possible_gain_ms(now)); ms != read(now)) set(ms, now);
    refresh(now);
  }
  // The same for the leader of `term`.
  void hear_as_leader(Term term, LogTime time, Instant now) {
    // Once the estimate names this term, all that name it too come from this leader and differ only by drift.
    const bool jumps = time.begun == begun_ && begun_ < term && !time.stale && time.ms > read(now) + kMostJumpMs;
    if (time.begun > begun_ || jumps)
      begun_ = std::max(begun_, term);
    else
      hear(time, now);
  }
  // Called when this replica is elected in `term`: its estimate becomes the group's time, but is at least `log_ms`, the
  // latest log time in its log.
  void lead(Term term, int64_t log_ms, Instant now) {
    if (!known_ || is_stale(now)) begun_ = term;
    set(std::max(read(now), log_ms), now);
    refresh(now);
  }
  // Marks the estimate as fresh for `fresh_for` from `now` on.
  void refresh(Instant now) { refreshed_at_ = now; }
  // The clock of a group that was split off, whose terms begin anew.
  LogClock for_child() const {
    LogClock child = *this;
    child.begun_ = Term();
    return child;
  }

 private:
  static constexpr int64_t kMostGainPercent = 10;  // of one monotonic clock over another
  static constexpr int64_t kMostJumpMs = 500;      // half of the error of a time to live in docs/store/GUARANTEES.md

  bool is_stale(Instant now) const { return !refreshed_at_ || now - *refreshed_at_ >= fresh_for_; }
  // By how much a fresh estimate may lower this one. A difference beyond what drift can cause since the last
  // refresh is the delay of the message.
  int64_t possible_gain_ms(Instant now) const {
    if (!is_stale(now)) return 0;
    return refreshed_at_ ? (now - *refreshed_at_) / 1ms * kMostGainPercent / 100 : limits::kMaxTimeMs;
  }
  void replace(LogTime time, Instant now) {
    begun_ = time.begun;
    set(time.ms, now);
    refreshed_at_ = time.stale ? std::nullopt : std::optional(now);
  }
  void set(int64_t ms, Instant now) {
    ms_ = ms;
    at_ = now;
    known_ = true;
  }

  Duration fresh_for_;
  int64_t ms_;  // log time at `at_`
  Instant at_;
  std::optional<Instant> refreshed_at_;  // nothing: never, or the estimate is the stale one of another replica
  bool known_ = false;                   // false: the estimate comes only from the wall clock
  Term begun_;                           // see LogTime
};

}  // namespace mneme::replica
