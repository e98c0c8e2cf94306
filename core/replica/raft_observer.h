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

namespace mneme::replica {

class RaftObserver {
 public:
  virtual ~RaftObserver() = default;
  // Raft is about to handle the message. The next call is stepped().
  virtual void receiving(const raft::Message& message, Instant now) = 0;
  // Raft may have changed, by one step. Follows Observer::raft_changed().
  virtual void stepped() = 0;
  // Raft::read_index() has accepted a read.
  virtual void read_begun(uint64_t context, Instant now) = 0;
  // Raft has returned `ready`. Nothing of it is stored or sent yet.
  virtual void ready(const raft::Ready& ready, Instant now) = 0;
  // The log reports that the Ready with this number is durable. Raft learns that next.
  virtual void persisted(uint64_t number) = 0;
  // The message is about to leave the node.
  virtual void sending(const raft::Message& message) = 0;
};

}  // namespace mneme::replica
