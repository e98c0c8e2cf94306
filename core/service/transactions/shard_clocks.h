// The time of a cross-shard transaction, from the clocks of its participants. Pure.
//
// The unit uses the log time of the first participant. Times of other participants are converted by the wall clocks, so
// PEXPIRETIME returns what PXAT has set, and keys with the same PX expire together. The coordinator checks the
// conversion against its own clock: each reply was stamped between its request and its arrival. If the wall clocks
// disagree by more, durations are kept instead.
#pragma once

#include <algorithm>
#include <map>

#include "core/base/time.h"
#include "core/kv/transactions/messages.h"

namespace mneme::node {

class ShardClocks {
 public:
  // Measured by the coordinator's clock.
  struct RoundTrip {
    Instant sent;
    Instant answered;
  };

  bool has(GroupId group) const { return shifts_ms_.contains(group); }
  size_t participants() const { return shifts_ms_.size(); }
  int64_t shift_ms(GroupId group) const { return shifts_ms_.at(group); }  // the unit's log time minus the group's
  const kv::PrepareReply& now() const { return now_; }

  void add(GroupId group, const kv::PrepareReply& reply, RoundTrip trip) {
    constexpr int64_t kAgreeingMs = 20;
    if (shifts_ms_.empty()) {
      now_ = reply;
      first_ms_ = reply.log_time_ms;
      first_trip_ = trip;
    }
    const int64_t min_ms = first_ms_ - reply.log_time_ms + (trip.sent - first_trip_.answered) / 1ms;
    const int64_t max_ms = first_ms_ - reply.log_time_ms + (trip.answered - first_trip_.sent) / 1ms;
    const int64_t by_wall = reply.wall_minus_log_ms - now_.wall_minus_log_ms;
    const bool agrees = by_wall >= min_ms - kAgreeingMs && by_wall <= max_ms + kAgreeingMs;
    shifts_ms_.try_emplace(group, agrees ? by_wall : min_ms + (max_ms - min_ms) / 2);
  }

  // Moves the unit's time behind all writes that precede this PREPARE.
  void advance(GroupId group, const kv::PrepareReply& reply) {
    now_.log_time_ms = std::max(now_.log_time_ms, reply.log_time_ms + shift_ms(group));
    const int64_t script_time_us = reply.script_time_us + 1000 * (reply.wall_minus_log_ms - now_.wall_minus_log_ms);
    if (script_time_us <= 1000 * (now_.log_time_ms + kv::kMaxScriptTimeLeadMs))
      now_.script_time_us = std::max(now_.script_time_us, script_time_us);
  }

 private:
  std::map<GroupId, int64_t> shifts_ms_;
  kv::PrepareReply now_;
  int64_t first_ms_ = 0;
  RoundTrip first_trip_;
};

}  // namespace mneme::node
