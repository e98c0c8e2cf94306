// Wakes the quiescent Raft groups of this node that must elect a leader or restore a replica.
//
// A quiescent group sends no heartbeats, so Raft itself notices neither a silent node nor an emptied replica.
#pragma once

#include "core/cluster/config.h"
#include "core/cluster/identity.h"
#include "core/cluster/map_cache.h"
#include "core/env/env.h"
#include "core/replica/replica_table.h"
#include "core/transport/liveness.h"

namespace mneme::node {

class GroupWaker {
 public:
  // All references outlive the GroupWaker.
  GroupWaker(Env& env, const Config& config, const Identity& identity, MapCache& map, replica::ReplicaTable& replicas,
             const Liveness& liveness)
      : env_(env), config_(config), identity_(identity), map_(map), replicas_(replicas), liveness_(liveness) {}

  // The fiber that checks all replicas once per election timeout. Runs until cancelled.
  Result<void> run();
  // Wakes the other members of the group if `replica` has been emptied. Does not suspend.
  void announce_if_emptied(replica::Replica& replica);

 private:
  bool can_stay_quiescent(const raft::Raft& raft) const;

  Env& env_;
  const Config& config_;
  const Identity& identity_;
  MapCache& map_;
  replica::ReplicaTable& replicas_;
  const Liveness& liveness_;
};

}  // namespace mneme::node
