// Regularly compares the digests of this node's replicas with those of the other replicas of their groups.
//
// Replicas that have applied the same entries have the same digest, unless a bug or faulty hardware has changed one. A
// mismatch is only reported: in the log, MNEME.STATUS and the metrics. It lasts until the odd replicas agree with the
// others again, or have left the group. No Raft message is sent, so idle groups stay quiescent.
//
// The node asks the nodes with which it shares a group (core/transport/broadcast.h):
//
//   question   kQuestion u8, the asking node u64
//   answer     the answering node u64; then for each mark (core/replica/digest_marks.h) of each replica whose group the
//              asking node is in: group u64, index u64, digest u64
#pragma once

#include <map>
#include <string>

#include "core/service/observe/digest_comparison.h"

namespace mneme::node {

struct Server;

class DigestWatch {
 public:
  static constexpr char kQuestion = 'D';
  static constexpr uint32_t kSinceClusterVersion = 4;
  static constexpr int kIntervalTimeouts = 5;  // election timeouts between two rounds

  // Runs until the fiber is cancelled.
  void run(Server& server);
  static std::string answer(const Server& server, std::string_view question);

  const std::map<GroupId, DigestMismatch>& mismatches() const { return mismatches_; }
  // How often a replica here was compared with at least one other.
  uint64_t comparisons() const { return comparisons_; }

 private:
  void compare_all(Server& server);
  void note(const Server& server, GroupId group, DigestComparison comparison);

  std::map<GroupId, DigestMismatch> mismatches_;
  uint64_t comparisons_ = 0;
};

}  // namespace mneme::node
