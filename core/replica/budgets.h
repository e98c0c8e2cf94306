// The memory budgets of this node and of the nodes that it has heard, by their last pings.
#pragma once

#include <algorithm>
#include <map>
#include <utility>

#include "core/raft/configuration.h"

namespace mneme::replica {

class Budgets {
 public:
  // `bytes`: 0 if the node has no budget.
  void note(NodeId node, size_t bytes) {
    if (std::exchange(bytes_[node], bytes) == bytes) return;
    smallest_ = SIZE_MAX;
    for (const auto& [id, one] : bytes_) smallest_ = std::min(smallest_, one != 0 ? one : SIZE_MAX);
  }
  size_t smallest() const { return smallest_; }  // of all nodes; SIZE_MAX: none has a budget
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
  size_t smallest_ = SIZE_MAX;
};

}  // namespace mneme::replica
