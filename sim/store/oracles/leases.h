// Checks the read leases of all replicas, comparing all nodes at the same moment of the world's time.
//
// Two invariants:
//   one leader  While a replica has a lease, no other replica of its group leads in a later term. So no two have a
//               lease at a time.
//   up to date  A replica with a lease knows that every entry is committed that any replica has applied.
//
// The second one also covers splits: a parent with a lease knows every split that has happened, and the logs never give
// a slot to two groups (shape.h). So no slot is served under the leases of two groups.
//
// As time passes, a lease can only end. So it is enough to check when a replica takes a step.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>

#include "core/raft/raft.h"

namespace mneme::sim {

class KvLeases {
 public:
  // Returns what a node's monotonic clock shows now; kNever if its process is gone.
  using Clock = std::function<Instant(NodeId)>;
  explicit KvLeases(Clock clock) : clock_(std::move(clock)) {}

  // Call after every step of a leader, and when it has stepped down. Returns a sentence about a violation, if there is
  // one.
  std::optional<std::string> raft_changed(NodeId node, GroupId group, const raft::Raft& raft);
  // A replica has applied the entry at `index`.
  std::optional<std::string> applied(GroupId group, LogIndex index);
  // The node has removed its replica of the group; the node's process has ended.
  void gone(NodeId node, GroupId group);
  void gone(NodeId node);

 private:
  struct Leading {
    Term term;
    Instant lease_end;  // by the node's monotonic clock; 0: no lease
    LogIndex commit;    // commit index
  };
  struct Group {
    LogIndex applied;                   // the highest applied index of any replica
    std::map<NodeId, Leading> leading;  // the replicas that lead, each as its last step left it
  };
  // How long the lease still lasts by the node's clock; 0: there is none.
  Duration left(NodeId node, const Leading& leading) const;
  std::optional<std::string> check_knowledge(GroupId group) const;

  Clock clock_;
  std::map<GroupId, Group> groups_;
};

}  // namespace mneme::sim
