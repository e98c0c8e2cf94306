// Keeps balancing from giving leaderships again and again to a node that is slow only while it has work.
//
// An idle node has no slow syncs, so it looks cured soon after it has handed its shards over. If it becomes slow again
// within kTimeouts election timeouts, it is on probation for that long after this relapse has ended. Each relapse
// during or soon after a probation doubles the time, up to kMaxTimeouts.
#pragma once

#include <algorithm>
#include <map>

#include "core/base/time.h"
#include "core/store/ids.h"

namespace mneme::node {

class Probations {
 public:
  static constexpr int kTimeouts = 60;
  static constexpr int kMaxTimeouts = 3600;

  explicit Probations(Duration election_timeout) : timeout_(election_timeout) {}

  // Call regularly for each node.
  void note(NodeId node, bool is_slow, Instant now) {
    const auto known = records_.find(node);
    if (known == records_.end()) {
      if (is_slow) records_[node].until = now;
      return;
    }
    Record& record = known->second;
    if (is_slow && !record.is_slow) record.timeouts = std::clamp(2 * record.timeouts, kTimeouts, kMaxTimeouts);
    record.is_slow = is_slow;
    if (is_slow) record.until = now + record.timeouts * timeout_;
    if (now > record.until + kTimeouts * timeout_) records_.erase(known);
  }

  bool has(NodeId node, Instant now) const {
    const auto known = records_.find(node);
    return known != records_.end() && now < known->second.until;
  }

 private:
  struct Record {
    bool is_slow = true;
    int timeouts = 0;  // The length of the probation in election timeouts; 0 if there was no relapse.
    Instant until;
  };

  const Duration timeout_;
  std::map<NodeId, Record> records_;
};

}  // namespace mneme::node
