// The part of the specification of Raft (raft_spec.h) that outlives a replica's process: its disk and its promises.
#pragma once

#include <deque>
#include <set>

#include "sim/store/oracles/raft_spec_state.h"

namespace mneme::sim {

struct RaftObligations {
  // The disk. A crash keeps this, and any number of the first records of `writes`.
  raft::HardState hard;
  raft_spec::Log log;
  bool suspect = false;
  std::deque<raft_spec::DiskWrite> writes;

  LogIndex commit;                     // the highest that any process has known
  bool has_followed = false;           // a reply has left, so a lease may depend on this replica
  std::set<uint64_t> requests;         // Message::round of this process's kReadIndex and kRestore
  std::set<uint64_t> former_requests;  // the same of earlier processes; replies to them may still arrive

  // The rule that a replica breaks by starting in this state; null: none.
  const char* broken_by_start(const raft::Status& status, const raft_spec::Log& found) const;

 private:
  bool can_leave(const raft_spec::Log& found) const;
};

}  // namespace mneme::sim
