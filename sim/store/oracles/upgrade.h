// Judges a rolling upgrade (property "upgrade"): the founders begin as nodes of the previous release, and the fault
// `upgrades` restarts them with this one.
//
//   - The shard map gets the new cluster version only when none of its nodes plays the previous release.
//   - Until then, no log has an entry that needs the new version, and each new command gets an error reply.
//
// So no old node applies a new command. That the version does rise in the end is part of KvProgress::unsettled().
#pragma once

#include <optional>

#include "sim/store/cluster/cluster.h"
#include "sim/store/oracles/oracle.h"

namespace mneme::sim {

class KvUpgrade {
 public:
  // All references outlive this object.
  KvUpgrade(World& world, const KvOracle& oracle, const KvNodes& nodes, const KvCluster& cluster)
      : world_(world), oracle_(oracle), nodes_(nodes), cluster_(cluster) {}

  // Checks an entry that a replica has applied.
  std::optional<Finding> applied(GroupId group, const raft::Entry& entry) const;
  // A client process that sends new commands to all nodes in turn. Returns only with a finding.
  Finding try_new_commands(Env& env, Duration timeout) const;

 private:
  uint32_t version() const { return oracle_.shape().map().cluster_version(); }
  bool has_risen() const { return version() >= node::kClusterVersion; }

  World& world_;
  const KvOracle& oracle_;
  const KvNodes& nodes_;
  const KvCluster& cluster_;
};

}  // namespace mneme::sim
