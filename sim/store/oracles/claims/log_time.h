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

#include <functional>
#include <memory>
#include <string>

#include "core/replica/replica.h"

namespace mneme::sim {

// The range of the log times that the replicas of a group have sent so far.
struct SentLogTimes {
  int64_t lowest_ms = INT64_MAX;
  int64_t highest_ms = 0;
};

// For a replica that has just started. `clock`: the machine's, not the one that the node was given. All references
// outlive the observer. `violated` gets a sentence without its subject.
std::unique_ptr<replica::RaftObserver> observe_log_time(const replica::Replica& replica, const env::Clock& clock,
                                                        SentLogTimes& sent, std::function<void(std::string)> violated);

}  // namespace mneme::sim
