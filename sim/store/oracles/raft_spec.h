// An executable specification of Raft with pre-votes, joint configurations, snapshots, reads and suspect replicas.
//
// The specification follows one replica through all its restarts (trace validation). It keeps its own term, vote, log,
// commit index and disk, and changes them by the rules of the paper for each message that the replica receives. After
// each step the replica must have the same state. Where Raft leaves a choice (when to campaign, commit or answer), the
// specification checks that the choice is allowed. Each message that leaves must be true, and durable if it promises
// something. For example:
//
//   node 2.1 in term 7, last index 31: breaks the rule "an acknowledgement is durable" when sending 2.1->1.1 ...
//
// The rules use only what this replica has received and stored. So a wrong step is reported although no other replica
// is harmed by it yet, and faults need no exceptions: a disk that went back only ends the replica's obligations.
//
// Other oracles check the rest: what replicas must agree on (core/raft/invariants.h), that
// a new leader's read index covers the commits of earlier terms (KvOracle::judge()), and progress (progress.h).
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "core/replica/raft_observer.h"
#include "sim/store/oracles/raft_obligations.h"

namespace mneme::sim {

// The live state of the replica under test.
struct RaftState {
  const raft::Status& status;
  const raft::EntryLog& log;
  const raft::Memberships& memberships;
  std::function<Instant()> lease_end;

  static RaftState of(const raft::Raft& raft) {
    return {raft.status(), raft.log(), raft.memberships(), [&raft] { return raft.lease_end(); }};
  }
};

// Returns the specification for a replica that has just started. `violated` gets a sentence about the first broken
// rule. Only stepped() calls `violated`, so the invariants report first if the same step breaks one of them, too.
// `obligations`: the same object at each start of the replica; it outlives the specification.
std::unique_ptr<replica::RaftObserver> raft_specification(const raft::Config& config, RaftState replica,
                                                          RaftObligations& obligations, Instant now,
                                                          std::function<void(std::string)> violated);

}  // namespace mneme::sim
