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

#include "core/cluster/identity.h"
#include "core/cluster/map_cache.h"
#include "core/replica/replica_table.h"
#include "core/service/admin/observe/digest_comparison.h"
#include "core/transport/broadcast.h"

namespace mneme::node {

class DigestWatch {
 public:
  static constexpr char kQuestion = 'D';
  static constexpr int kIntervalTimeouts = 5;  // election timeouts between two rounds

  // All references outlive the DigestWatch.
  DigestWatch(Env& env, const Config& config, const Identity& identity, const MapCache& map,
              const replica::ReplicaTable& replicas, Broadcast& broadcast)
      : env_(env), config_(config), identity_(identity), map_(map), replicas_(replicas), broadcast_(broadcast) {}

  // Runs until the fiber is cancelled.
  void run();
  std::string answer(std::string_view question) const;

  const std::map<GroupId, DigestMismatch>& mismatches() const { return mismatches_; }
  // How often a replica here was compared with at least one other.
  uint64_t comparisons() const { return comparisons_; }

 private:
  void compare_all();
  void note(GroupId group, DigestComparison comparison);
  void report_mismatch(GroupId group, const DigestMismatch& mismatch);

  Env& env_;
  const Config& config_;
  const Identity& identity_;
  const MapCache& map_;
  const replica::ReplicaTable& replicas_;
  Broadcast& broadcast_;
  std::map<GroupId, DigestMismatch> mismatches_;
  uint64_t comparisons_ = 0;
};

}  // namespace mneme::node
