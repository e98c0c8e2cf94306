// Checks that operations on shards begin only toward nodes that are alive.
//
// When the leader of the meta group appends a BeginOperation to its log, the leader's process must have read something
// from the target's machine within the last election timeout, by its own clock. An operation toward a dead node would
// block its shard until the operation is abandoned. Likewise, a leader that changes its group's voters must have heard
// from a majority of the new ones; otherwise the group could commit nothing any more.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <utility>

#include "core/raft/types.h"
#include "sim/store/cluster/nodes.h"

namespace mneme::sim {

class KvTargets {
 public:
  // Both references outlive this object, which sets Network::after_read.
  KvTargets(World& world, const KvNodes& nodes, const Options& options);

  // Checks an entry that a leader has appended. Returns a sentence about a violation, if there is
  // one.
  std::optional<std::string> proposed(NodeId leader, const raft::Entry& entry) const;

 private:
  struct Read {
    uint64_t boots = 0;  // number of the reader's process; a new process has read nothing yet
    Instant at;          // by the reader's monotonic clock
  };
  std::optional<std::string> check(NodeId leader, NodeId target) const;

  World& world_;
  const KvNodes& nodes_;
  Duration election_timeout_;
  bool all_connected_;                   // otherwise a new neighbour counts as alive for an election timeout
  std::vector<std::vector<Read>> last_;  // by reader and writer, both machines
  // The machine on which each node was last. A node's bytes may still arrive when its machine runs another node.
  std::map<NodeId, uint32_t> home_;
};

}  // namespace mneme::sim
