// The memory budgets of this node and of the other nodes, as their last pings reported them.
#pragma once

#include <algorithm>
#include <map>
#include <utility>

#include "core/raft/configuration.h"

namespace mneme::replica {

class Budgets {
 public:
  // `bytes` is 0 if the node has no budget.
  void note(NodeId node, size_t bytes) {
    size_t& known = bytes_[node];
    if (known == bytes) return;
    known = bytes;
    smallest_ = SIZE_MAX;
    for (const auto& [id, one] : bytes_) smallest_ = std::min(smallest_, one != 0 ? one : SIZE_MAX);
  }
  size_t smallest() const { return smallest_; }  // The smallest budget of all nodes; SIZE_MAX if none has one.
  // Returns 0 if the node has no budget, or has not reported it.
  size_t of(NodeId node) const {
    const auto found = bytes_.find(node);
    return found == bytes_.end() ? 0 : found->second;
  }
  // The smallest budget that a voter has reported, or 0 if none has.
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
