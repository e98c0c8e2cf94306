// Checks the resources of the nodes of a kv run, and the state in which a healed cluster comes to rest.
//
//   resources    Unproven connections, forwarded requests, open files, fibers and uncommitted bytes are within their
//                bounds at all times. At rest all counters of node::Usage are 0, and a node has only the files,
//                connections and fibers that it and its peers need.
//   convergence  At rest every replica on a running node has applied its leader's whole log, is not suspect, and has
//                no checkpoint left to take. The oracle has compared their digests at that index. The shard map names
//                the leader, and the group is quiescent if all its members run.
//
// Checks cause no events, so they do not change a run.
#pragma once

#include <optional>

#include "sim/store/cluster/cluster.h"
#include "sim/store/oracles/oracle.h"

namespace mneme::sim {

class KvRest {
 public:
  // All references outlive this object.
  KvRest(World& world, const Options& options, const KvOracle& oracle, const KvNodes& nodes, const KvCluster& cluster,
         const KvDamage& damage)
      : world_(world), options_(options), oracle_(oracle), nodes_(nodes), cluster_(cluster), damage_(damage) {}

  // The first counter of the machine's node that is beyond its bound.
  std::optional<Finding> beyond_bound(uint32_t machine) const;
  // Whether requests of the machine's node wait for a timeout although the node knows that their connection is lost.
  // Call it between the turns of the node's fibers.
  std::optional<Finding> waits_in_vain(uint32_t machine) const;
  // The first reason why the cluster is not at rest. Only while no client is connected. `replicas`: look at the
  // replicas, too, and not only at what a node's operator can see.
  std::optional<Finding> restless(bool replicas) const;
  // Scans the runs of all replicas, which must give the digest and the totals that the replica has kept. The error
  // names one that differs. A file that a fault has damaged is no error: the node may not have needed it yet.
  Result<void> check_tables() const;

 private:
  std::optional<Finding> too_much_uncommitted(uint32_t machine) const;
  size_t unused_files(uint32_t machine) const;
  std::optional<Finding> holds_resources(uint32_t machine) const;
  std::optional<Finding> lags(GroupId group) const;

  World& world_;
  const Options& options_;
  const KvOracle& oracle_;
  const KvNodes& nodes_;
  const KvCluster& cluster_;
  const KvDamage& damage_;
};

}  // namespace mneme::sim
