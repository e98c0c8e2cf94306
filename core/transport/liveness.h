// Tracks which nodes are alive, and which are sick. Refuses shard map commands that need a dead node or take the
// address of a live one.
//
// A neighbour is a node that this one keeps a connection to, or tries to (connections.h). Only neighbours are watched
// for silence.
//
// The shard map is a function of its log, so it cannot judge which nodes are alive. The proposer of a command may know
// less than the leader of the meta group, or its knowledge may be old. So the leader checks these commands right before
// it appends them to its log:
//
//   BeginOperation  refused if its target node is silent, not up, or no neighbour yet: the operation might not end,
//                   and would block all others of the shard until it is given up
//   SetAddress      to kNoAddress, which takes the address from a node: refused until the node has been silent for an
//                   election timeout
#pragma once

#include <map>

#include "core/cluster/config.h"
#include "core/env/env.h"
#include "core/replica/replica.h"
#include "core/shard/map.h"
#include "core/transport/client_loads.h"
#include "core/transport/symptoms.h"

namespace mneme::node {

class Liveness {
 public:
  Liveness(const Env& env, const Config& config)
      : loads(config.election_timeout, env.tuning.attracting_writes), env_(env), config_(config) {}

  ClientLoads loads;

  // Call watch() when the node becomes a neighbour, and ignore() when it stops being one. Silence counts from watch().
  void watch(NodeId node);
  void ignore(NodeId node) {
    neighbours_[node].watched = false;
    sick_.erase(node);
  }
  // Bytes of the node have arrived.
  void heard(NodeId node);
  // The cluster version that the node supports, by its last ping; 0: it has sent none to this process.
  void note_cluster_version(NodeId node, uint32_t version) { neighbours_[node].cluster_version = version; }
  uint32_t cluster_version_of(NodeId node) const;

  // The symptoms in the node's last ping; of this node, those that Sickness has found last.
  void note_symptoms(NodeId node, const Symptoms& symptoms);
  Symptoms symptoms_of(NodeId node) const;
  // For how long Symptoms::is_disabled() has held; 0: it does not.
  Duration disabled_for(NodeId node) const;

  bool is_neighbour(NodeId node) const { return neighbours_.contains(node) && neighbours_.at(node).watched; }
  // Time since the last bytes from the node, or since it became a neighbour; 0 for nodes that are not neighbours.
  Duration silent_for(NodeId node) const;
  // True if this process received anything from the node within the last election timeout, or if it is no neighbour.
  bool is_heard(NodeId node) const;

  // False: the node has been silent for two election timeouts, so clients should not be sent there.
  bool seems_alive(NodeId node) const { return silent_for(node) < 2 * config_.election_timeout; }

  // kRefused, kUnavailable: the command must not be proposed now, for the reasons above.
  Result<void> check(const shard::Command& command, const shard::Map& map) const;
  // To be called right before `call` is proposed to `replica`. True: the replica leads the meta group, check() refused
  // a command of the call, and the call is settled with that error.
  bool refuse(const replica::Replica& replica, replica::Call& call) const;

 private:
  struct Neighbour {
    Instant heard_at;  // last bytes from the node; at first, when it became a neighbour
    uint32_t cluster_version = 0;
    bool ever_heard = false;  // by this process
    bool watched = false;     // the node is a neighbour now
  };
  struct Sick {
    Symptoms symptoms;
    Instant disabled_since;  // only if symptoms.is_disabled()
  };

  const Env& env_;
  const Config& config_;
  std::map<NodeId, Neighbour> neighbours_;
  std::map<NodeId, Sick> sick_;  // only nodes with a symptom
};

}  // namespace mneme::node
