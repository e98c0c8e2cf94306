// Keeps the log time of one replica: LogClock, fed from the group's Raft and state machine.
#pragma once

#include <string>
#include <vector>

#include "core/env/env.h"
#include "core/raft/raft.h"
#include "core/replica/applier.h"
#include "core/replica/log_clock.h"

namespace mneme::replica {

class GroupTime {
 public:
  // `clock`: that of a split child's parent, or after_start().
  GroupTime(Env& env, const raft::Raft& raft, const Applier& applier, const LogClock& clock)
      : env_(env), raft_(raft), applier_(applier), clock_(clock) {}
  // The clock of a replica whose process has just started (log_clock.h). `entries`: its log after the checkpoint.
  static LogClock after_start(Env& env, const kv::StateMachine& machine, const std::vector<raft::Entry>& entries);

  // The log time now, in ms. On a new leader, the group's time continues from here.
  int64_t now();
  // The log time to send to other replicas.
  LogTime known();
  // Takes the known() of another replica.
  void hear(LogTime time);
  // Writes log time and wall time into the header of an encoded batch, which is about to be proposed.
  std::string stamp(std::string payload);
  // True if the wall clock was set since the last entry, and keys expire. If all replicas restart, only the last entry
  // tells how wall clocks relate to log time, so a leader then commits the new relation.
  bool wall_has_moved();
  const LogClock& clock() const { return clock_; }

 private:
  int64_t wall_ms() const;
  bool is_leading() const;  // and clock_.lead() was called in this term
  void refresh_if_leading();

  Env& env_;
  const raft::Raft& raft_;
  const Applier& applier_;
  LogClock clock_;
  Term led_term_;  // the last term in which clock_.lead() was called
};

}  // namespace mneme::replica
