// The memory budgets of this node and of the nodes that it has heard, by their last pings.
#pragma once

#include <map>

#include "core/raft/configuration.h"

namespace mneme::replica {

class Budgets {
 public:
  // `bytes`: 0 if the node has no budget.
  void note(NodeId node, size_t bytes) { bytes_[node] = bytes; }
  // 0: the node has no budget, or has not told it.
  size_t of(NodeId node) const {
    const auto found = bytes_.find(node);
    return found == bytes_.end() ? 0 : found->second;
  }
  // Of the voters that have told one; 0: none has.
  size_t smallest_of(const raft::Configuration& configuration) const {
    size_t smallest = 0;
    for (const auto* voters : {&configuration.voters, &configuration.outgoing})
      for (const ReplicaId voter : *voters)
        if (const size_t bytes = of(voter.node()); bytes != 0 && (smallest == 0 || bytes < smallest)) smallest = bytes;
    return smallest;
  }

 private:
  std::map<NodeId, size_t> bytes_;
};

}  // namespace mneme::replica
