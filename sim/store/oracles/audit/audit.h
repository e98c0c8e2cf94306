// The audit of a kv run (audit.cc), and its steps, which are described in their files.
#pragma once

#include "sim/store/clients/player.h"
#include "sim/store/clients/workloads/workload.h"
#include "sim/store/faults/faults.h"
#include "sim/store/oracles/service.h"

namespace mneme::sim {

struct Auditor {
  KvCluster& cluster;
  const Plan& plan;
  const Workloads& workloads;
  KvService& service;
  KvClient& client;  // runs on the machine "auditor"; its operations are part of the history
};

// Both run in a fiber of the world, and suspend. The first ends the faults. The cluster must then answer with the
// machines of KvProgress::quorum_to_heal() alone, and afterwards take back the others. False: the run is over.
bool heal_cluster(const Auditor& auditor, KvFaults& faults);
void examine_cluster(const Auditor& auditor);

// The first reason why the cluster is not at rest. Only while no client is connected.
std::optional<Finding> find_unrest(KvCluster& cluster);
// Scans the runs of all replicas, which must give the digest and the totals that the replica has kept.
Result<void> check_tables(KvCluster& cluster);

// These run in the auditor's process, and suspend. load_bulk_keys() must come before audit_operations().
Result<void> load_bulk_keys(KvPlayer& player);
Result<void> audit_operations(KvPlayer& player);
Result<void> audit_views(KvPlayer& player);
Result<void> audit_monitoring(KvPlayer& player);

}  // namespace mneme::sim
