// Receives every input and output of one replica's Raft, in order, from the replica's start to its end.
//
// For example, a follower that accepts an append reports
//
//   receiving(append)  stepped()     ready(number 7, with the entries)  stepped()
//   persisted(7)  sending(acknowledgement)  stepped()
//
// Observer::observe_raft() creates a RaftObserver, and the replica owns it. Each `now` is by the node's clock.
#pragma once

#include <cstdint>

#include "core/raft/raft.h"
#include "core/replica/log_clock.h"

namespace mneme::replica {

class RaftObserver {
 public:
  virtual ~RaftObserver() = default;
  // The replica's clock has taken the log time that came with a message.
  virtual void time_heard(const LogTime& /*time*/) {}
  // Raft is about to handle the message. The next call is stepped().
  virtual void receiving(const raft::Message& /*message*/, Instant /*now*/) {}
  // Raft may have changed, by one step. Follows Observer::raft_changed().
  virtual void stepped() {}
  // Raft::read_index() has accepted a read.
  virtual void read_begun(uint64_t /*context*/, Instant /*now*/) {}
  // Raft has returned `ready`. Nothing of it is stored or sent yet.
  virtual void ready(const raft::Ready& /*ready*/, Instant /*now*/) {}
  // The log reports that the Ready with this number is durable. Raft learns that next.
  virtual void persisted(uint64_t /*number*/) {}
  // The message is about to leave the node.
  virtual void sending(const raft::Message& /*message*/) {}
};

}  // namespace mneme::replica
