// Compares what the nodes of a kv run hold to be true with the truth, at the step that makes each claim.
//
//   property            what is compared                                                  see
//   raft specification  each step of a replica, also its restart                          ../raft_spec.h
//   delivery            each received Raft message, with the sent ones                    deliveries.h
//   durable claim       what counts as stored, with the disk                              durability.h
//   log time            each replica's clock, with the machine's clocks                   log_time.h
//   account             sums of bytes and counts, with the items                          recount.h
//   resources           those items with their bounds                                     recount.h
//   queue growth        appends and the queues to peers, with their bounds                flow.h
//
// A node's obligations last as long as its disk: they end when the disk is wiped, replaced by a copy, or lies.
// Checks cause no events, so they do not change a run.
#pragma once

#include <functional>
#include <memory>

#include "sim/store/cluster/cluster.h"
#include "sim/store/oracles/oracle.h"

namespace mneme::sim {

class KvClaims {
 public:
  // Observes the replicas and the disks from now on. Call it when the machines of the nodes exist, before the first one
  // starts. All references outlive the result, and the result outlives the nodes' processes.
  static std::unique_ptr<KvClaims> observe(World& world, const Options& options, KvOracle& oracle, const KvNodes& nodes,
                                           const KvCluster& cluster, const KvDamage& damage,
                                           std::function<void(Finding)> found);
  virtual ~KvClaims() = default;

  // For claims that no step announces. Call it now and then, between the turns of the nodes' fibers.
  virtual void sample() = 0;
};

}  // namespace mneme::sim
