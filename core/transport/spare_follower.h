// Chooses the node whose followers get a busy leader's messages only every few milliseconds.
//
// Of three voters, a leader needs only the faster follower. The other one does the same work with a fraction of the
// system calls and syncs if its messages gather first. They are only delayed, so no rule of Raft changes.
//
// A node becomes the spare when it replies second. It stops being the spare when it replies first, so a follower that
// fails delays clients by one pause. A node that serves reads is never the spare. Pure.
#pragma once

#include <map>

#include "core/raft/raft.h"

namespace mneme::node {

class SpareFollower {
 public:
  // `reader_for` is how long a node counts as serving reads after it has asked for a read index.
  explicit SpareFollower(Duration reader_for) : reader_for_(reader_for) {}

  bool may_delay(const raft::Message& message, const raft::Raft& sender) const {
    return message.to.node() == spare_ && has_two_followers(sender, message.to) &&
           (message.type == raft::MessageType::kAppend || message.type == raft::MessageType::kHeartbeat);
  }

  // Call for each message that a replica gets. Returns true if the spare was needed, so it is no longer the spare.
  bool note(GroupId group, const raft::Message& message, const raft::Raft& receiver, Instant now);

 private:
  struct Replies {
    Term term;
    LogIndex index;      // The highest index that a follower has acknowledged.
    uint64_t round = 0;  // The highest round that a follower has acknowledged.
    NodeId first;        // The follower that last raised one of them.
  };

  static bool has_two_followers(const raft::Raft& raft, ReplicaId one_of_them) {
    const raft::Configuration& members = raft.memberships().now();
    return members.voters.size() == 3 && !members.joint() && members.votes(one_of_them);
  }

  const Duration reader_for_;
  NodeId spare_;
  std::map<GroupId, Replies> replies_;
  std::map<NodeId, Instant> read_at_;
};

}  // namespace mneme::node
