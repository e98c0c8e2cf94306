// Compares the digests of the replicas of one group, and finds the odd replica. Pure.
//
// Replicas differ if two of them have different digests at the newest index of which both know a digest. Older indexes
// do not count, because the difference may have been overwritten since.
//
// A mismatch is enough for an alert. Replacing a replica needs more: a majority of all voters, and not only of those
// that have answered, must have one other digest at one index. That majority keeps the group available meanwhile.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <vector>

#include "core/raft/configuration.h"
#include "core/replica/digest_marks.h"
#include "core/store/ids.h"

namespace mneme::node {

struct DigestMismatch {
  LogIndex index;
  // The nodes that differ from the majority of those with a digest at `index`; all of them if there is no majority.
  std::vector<NodeId> odd;
  bool has_majority = false;
};

struct DigestComparison {
  std::set<NodeId> compared;  // the nodes that have an index in common with another one
  std::optional<DigestMismatch> mismatch;
};

using GroupDigests = std::map<NodeId, replica::Digests>;

[[nodiscard]] DigestComparison compare_digests(const GroupDigests& replicas);

// Returns the newest index at which a majority of the voters agrees on a digest that differs from the one on `node`. A
// joint configuration needs a majority of both halves. Returns nullopt if there is no such index, or if the replica
// agrees with a member of that majority at a newer one.
[[nodiscard]] std::optional<LogIndex> outvoted_at(NodeId node, const GroupDigests& replicas,
                                                  const raft::Configuration& configuration);

}  // namespace mneme::node
