// Regularly compares the digests of this node's replicas with those of the other replicas of their groups.
//
// Replicas that have applied the same entries have the same digest, unless a bug or faulty hardware has changed one.
// Each node reports a mismatch in its log, MNEME.STATUS and the metrics, until the odd replicas agree with the others
// again, or have left the group. No Raft message is sent, so idle groups stay quiescent.
//
// A node whose own replica is outvoted (digest_comparison.h) has it set aside and restored, except during an upgrade,
// when a difference may come from the releases. A node decides that only by its own comparison, because another node
// may be the faulty one. Other nodes just prompt it to compare at once.
//
// The node asks the nodes with which it shares a group (core/transport/broadcast.h):
//
//   request    kRequestTag u8, the asking node u64
//   answer     the answering node u64; then for each mark (core/replica/digest_marks.h) of each replica whose group the
//              asking node is in: group u64, index u64, digest u64. Suspect replicas are left out: they do not vote, so
//              a majority with one of them would not keep the group available.
//   prompt     kRequestTag u8, and nothing else. Its answer is empty.
#pragma once

#include <functional>
#include <map>
#include <string>

#include "core/service/local_node.h"
#include "core/service/monitoring/digest_comparison.h"

namespace mneme::node {

class DigestWatch {
 public:
  static constexpr char kRequestTag = 'D';
  static constexpr int kIntervalTimeouts = 5;  // election timeouts between two rounds

  // Stops this node's replica of the group, which is outvoted at the index. Does not suspend.
  using StopReplica = std::function<void(GroupId, LogIndex)>;

  // `local` outlives the DigestWatch.
  explicit DigestWatch(const LocalNode& local) : local_(local), prompted_(local.env.scheduler) {}

  // Runs until the fiber is cancelled.
  void run(const StopReplica& set_aside);
  std::string answer(std::string_view request);

  const std::map<GroupId, DigestMismatch>& mismatches() const { return mismatches_; }
  // False during an upgrade of the group's nodes.
  bool may_repair(GroupId group) const;
  // How often a replica here was compared with at least one other.
  uint64_t comparisons() const { return comparisons_; }

 private:
  struct Gathered {
    std::weak_ptr<const replica::Replica> own;  // This node's replica, whose digests are among `digests`.
    GroupDigests digests;
  };

  std::map<GroupId, Gathered> gather_digests();
  std::set<NodeId> compare_all(const StopReplica& set_aside);
  void note(GroupId group, const DigestComparison& comparison);
  void report_mismatch(GroupId group, const DigestMismatch& mismatch);
  void check_copy_of_map(const shard::Map& agreed);

  const LocalNode& local_;
  std::map<GroupId, DigestMismatch> mismatches_;
  uint64_t comparisons_ = 0;
  bool is_prompted_ = false;  // another node has found a replica here outvoted
  fiber::Condition prompted_;
};

}  // namespace mneme::node
