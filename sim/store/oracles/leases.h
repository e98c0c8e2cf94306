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

#include "core/raft/raft.h"
#include "sim/store/model/finding.h"

namespace mneme::sim {

class KvLeases {
 public:
  // Returns what a node's monotonic clock shows now; kNever if its process is gone.
  using Clock = std::function<Instant(NodeId)>;
  explicit KvLeases(Clock clock) : clock_(std::move(clock)) {}

  // Call after every step of a leader, and when it has stepped down. Returns a sentence about a violation, if there is
  // one.
  Violation raft_changed(NodeId node, GroupId id, const raft::Raft& raft) {
    if (raft.status().role != raft::Role::kLeader) {
      gone(node, id);
      return {};
    }
    Group& group = groups_[id];
    const Leading own{raft.status().term, raft.lease_end(), raft.status().commit};
    group.leading[node] = own;
    for (const auto& [other, leading] : group.leading) {
      if (leading.term == own.term) continue;
      const bool is_later = leading.term > own.term;
      const auto& [earlier, with_lease] = is_later ? std::pair(node, own) : std::pair(other, leading);
      const Duration left = this->left(earlier, with_lease);
      if (left > Duration::zero())
        return fmt::format("n{} leads group {} in term {}, while n{} has a lease of term {} for another {}",
                           (is_later ? other : node).value, id.value, (is_later ? leading : own).term.value,
                           earlier.value, with_lease.term.value, in_ms(left));
    }
    return check_knowledge(id);
  }

  // A replica has applied the entry at `index`.
  Violation applied(GroupId id, LogIndex index) {
    Group& group = groups_[id];
    if (index <= group.applied) return {};
    group.applied = index;
    return check_knowledge(id);
  }

  // The node has removed its replica of the group; the node's process has ended.
  void gone(NodeId node, GroupId group) {
    if (auto found = groups_.find(group); found != groups_.end()) found->second.leading.erase(node);
  }

  void gone(NodeId node) {
    for (auto& [id, group] : groups_) group.leading.erase(node);
  }

 private:
  static std::string in_ms(Duration time) { return fmt::format("{}.{:03} ms", time / 1ms, time / 1us % 1000); }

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
  Duration left(NodeId node, const Leading& leading) const {
    if (leading.lease_end.ns == 0) return Duration::zero();
    return std::max(leading.lease_end - clock_(node), Duration::zero());
  }

  Violation check_knowledge(GroupId id) const {
    const Group& group = groups_.at(id);
    for (const auto& [node, leading] : group.leading) {
      if (leading.commit >= group.applied) continue;
      if (const Duration left = this->left(node, leading); left > Duration::zero())
        return fmt::format(
            "index {} of group {} was applied, and n{}, which knows of {}, has a lease of term {} for "
            "another {}",
            group.applied.value, id.value, node.value, leading.commit.value, leading.term.value, in_ms(left));
    }
    return {};
  }

  Clock clock_;
  std::map<GroupId, Group> groups_;
};

}  // namespace mneme::sim
