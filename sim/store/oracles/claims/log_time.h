// Compares a replica's log time (core/replica/log_clock.h) with its true value after each step, to the millisecond, and
// whether or not a key depends on it.
//
//   at the start     a split child has its parent's time; any other replica has the time of its last entry, plus what
//                    the wall clock shows since then
//   between steps    the time advances with the machine's monotonic clock
//   with a message   the time is one that a replica of the group has sent, and is taken or ignored as log_clock.h says
//   when elected     the time is at least that of the last entry, and from then on neither goes back nor jumps
//   in a new entry   the stamps are the replica's time and the machine's wall clock
#pragma once

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <memory>
#include <string>

#include "core/kv/table/table.h"
#include "core/replica/replica.h"

namespace mneme::sim {

// The range of the log times that the replicas of a group have sent so far.
struct SentLogTimes {
  int64_t lowest_ms = INT64_MAX;
  int64_t highest_ms = 0;
};

// Create it for a replica that has just started. `clock` is the machine's, not the one that the node was given. All
// references outlive the observer. `violated` gets an error message without its subject.
class LogTimeObserver final : public replica::RaftObserver {
 public:
  using LogTime = replica::LogTime;

  LogTimeObserver(const replica::Replica& replica, const env::Clock& clock, SentLogTimes& sent,
                  std::function<void(std::string)> violated)
      : replica_(replica), clock_(clock), sent_(sent), violated_(std::move(violated)) {
    const Instant now = fresh_at_ = clock_.now();
    if (const replica::LogPin* pin = replica.checkpointer().pin_of_parent()) {
      const replica::LogClock& parent = pin->replica().clock();
      expect(parent.read(now), now, "after its split");
      require(known(now).ms == parent.known(now).ms && !known(now).begun, "does not continue its parent's log time");
    } else {
      const kv::BatchHeader last = last_stamps();
      expect(last.log_time_ms + std::max<int64_t>(clock_.wall().ms - last.wall_time_ms, 0), now, "at its start");
      require(known(now).ms == 0, "claims to know log time at its start");
    }
    require(real_.read(now + 1min) - real_.read(now) == 1min / 1ms, "has a log time that runs at a wrong rate");
  }

  void time_heard(const LogTime& heard) override {
    const Instant now = clock_.now();
    const int64_t own = last_.read(now);
    const auto [lowest, highest] = heard.ms == 0 ? Range(own, own) : after_hearing(heard, now);
    expect(std::clamp(real_.read(now), lowest, highest), now, "after a message");
    if (leads() || !heard.stale) fresh_at_ = now;
    if (heard.ms == 0) return;
    require(sent_.lowest_ms <= heard.ms && heard.ms <= sent_.highest_ms,
            "has received a log time that nobody has sent");
    require(known(now).ms != 0 && known(now).begun >= std::min(heard.begun, status_.term), "ignores a later log time");
  }

  void ready(const raft::Ready& /*ready*/, Instant /*now*/) override {
    if (leads() && led_ != status_.term) announcing_ = true;
  }

  void stepped() override {
    const bool led_before = has_led_;
    has_led_ = leads();
    if (!led_before && !leads()) return;  // The next message shows a wrong time.
    const Instant now = fresh_at_ = clock_.now();
    if (!leads()) return expect(last_.read(now), now, "after leading");
    if (led_ == status_.term)
      expect(last_.read(now), now, "as leader");
    else
      check_election(now);
    for (LogIndex index = log_.last(); index > stamped_ && index >= log_.first(); index = index.prev()) {
      const raft::Entry& entry = log_.at(index);
      if (entry.kind != raft::EntryKind::kData) continue;
      const auto batch = kv::BatchReader::open(*entry.payload);
      require(
          batch && batch->header().log_time_ms == real_.read(now) && batch->header().wall_time_ms == clock_.wall().ms,
          "stamps an entry with other times than its clocks show");
    }
    stamped_ = log_.last();
  }

  void sending(const raft::Message& /*message*/) override {
    const Instant now = clock_.now();
    const LogTime time = known(now);
    if (leads())
      require(time.ms != 0 && !time.stale, "leads, but sends no fresh log time");
    else
      expect(last_.read(now), now, "in a message");
    if (time.ms == 0) return;
    const Duration fresh_for = replica_.machine().table().tuning->fresh_log_time;
    require(leads() || time.stale || now - fresh_at_ < fresh_for, "sends a stale log time as fresh");
    sent_ = {std::min(sent_.lowest_ms, time.ms), std::max(sent_.highest_ms, time.ms)};
  }

 private:
  using Range = std::pair<int64_t, int64_t>;
  static constexpr int64_t kMaxJumpMs = 500;  // The limit for a leader's time; see docs/store/GUARANTEES.md.

  bool leads() const { return status_.role == raft::Role::kLeader; }
  LogTime known(Instant now) const { return real_.known(now); }

  Range after_hearing(const LogTime& heard, Instant now) const {
    const LogTime before = last_.known(now);
    const int64_t own = last_.read(now);
    const Range kept(own, own), taken(heard.ms, heard.ms), either = std::minmax(own, heard.ms);
    if (leads()) {
      if (led_ != status_.term) return either;
      const bool jumps = before.begun < led_ && heard.ms > own + kMaxJumpMs;
      return heard.begun == before.begun && !heard.stale && heard.ms > own && !jumps ? taken : kept;
    }
    if (before.ms == 0 || heard.begun > before.begun) return taken;
    if (heard.begun < before.begun) return kept;
    if (heard.ms > own) return !heard.stale || before.stale ? taken : kept;
    return before.stale && !heard.stale ? either : kept;
  }

  // The replica takes over the group's time between its election and its first Ready.
  void check_election(Instant now) {
    if (elected_in_ != status_.term) {
      elected_in_ = status_.term;
      stamped_ = log_.last();
      least_ms_ = std::max(last_stamps().log_time_ms, replica_.machine().table().log_time_ms());
    }
    const LogTime before = last_.known(now);
    const int64_t own = last_.read(now), raised = std::max(own, least_ms_);
    expect(announcing_ || real_.read(now) != own ? raised : own, now, "after its election");
    if (!announcing_) return;
    announcing_ = false;
    led_ = status_.term;
    require(before.ms != 0 || known(now).begun == led_, "leads with a log time of its own, but does not say so");
  }

  // The time stamps of the last entry that has any.
  kv::BatchHeader last_stamps() const {
    for (LogIndex index = log_.last(); index >= log_.first(); index = index.prev())
      if (const raft::Entry& entry = log_.at(index); entry.kind == raft::EntryKind::kData)
        if (const auto batch = kv::BatchReader::open(*entry.payload)) return batch->header();
    const kv::Table& table = replica_.machine().table();
    return {.log_time_ms = table.log_time_ms(), .wall_time_ms = table.log_time_ms() + table.wall_minus_log_ms()};
  }

  void expect(int64_t true_ms, Instant now, const char* when) {
    if (const int64_t error = real_.read(now) - true_ms; error != 0)
      violated_(fmt::format("has a log time that is wrong by {} ms {} in group {}", error, when, replica_.group()));
    last_ = real_;
  }

  void require(bool holds, const char* otherwise) {
    if (!holds) violated_(fmt::format("{} in group {}", otherwise, replica_.group()));
  }

  const replica::Replica& replica_;
  const raft::Status& status_ = replica_.raft().status();
  const raft::EntryLog& log_ = replica_.raft().log();
  const replica::LogClock& real_ = replica_.clock();
  const env::Clock& clock_;
  SentLogTimes& sent_;
  std::function<void(std::string)> violated_;
  replica::LogClock last_ = real_;  // A copy of the clock from when it was last found right.
  Instant fresh_at_;                // the replica has neither led nor received a fresh time since then
  bool has_led_ = false;            // after the last step
  Term elected_in_;
  int64_t least_ms_ = 0;     // the log time of the last entry before that election
  bool announcing_ = false;  // the present step handles the first Ready since then
  Term led_;                 // the last term in which such a step has ended
  LogIndex stamped_;         // own entries up to here are checked
};

}  // namespace mneme::sim
