// Recovers new clusters from copies of some disks of a kv run, as if all other machines were lost for good.
//
//   copy()      during the faults: keeps what is durable on the survivors, sometimes with one more damaged file. The
//               old cluster does not notice
//   recover()   after the audit: follows the steps of docs/store/RECOVERY.md, with mistakes and interruptions. Starts
//               the new nodes, which must serve (recovered_cluster.h). oracle.h judges their data
#pragma once

#include <map>
#include <vector>

#include "sim/store/clients/recovery/oracle.h"
#include "sim/store/cluster/cluster.h"
#include "sim/store/cluster/disks/image.h"
#include "sim/store/cluster/disks/tool_machine.h"

namespace mneme::sim {

struct SurvivingDisks {
  std::map<NodeId, DiskImage> images;
  bool is_damaged = false;  // any of them
  bool accepts_losses = false;
  OldCluster old;
};

class KvRecoveries {
 public:
  // All references outlive this object.
  KvRecoveries(World& world, const KvReplicas& replicas, const KvNodes& nodes, const KvDamage& damage,
               const KvCluster& cluster)
      : world_(world), replicas_(replicas), nodes_(nodes), damage_(damage), cluster_(cluster) {}

  // `machines`: bit n stands for machine n. Leaves out those that are no members yet.
  void copy(uint64_t machines, uint64_t choice);
  bool empty() const { return copies_.empty(); }
  // In a fiber of the world; suspends. Returns an error for a violation.
  Result<void> recover(fiber::Scope& scope);

 private:
  OldCluster describe(uint64_t undamaged_survivors) const;
  void add_newer_map(DiskImage& image) const;

  World& world_;
  const KvReplicas& replicas_;
  const KvNodes& nodes_;
  const KvDamage& damage_;
  const KvCluster& cluster_;
  std::vector<SurvivingDisks> copies_;
  std::optional<ToolMachine> tool_;
};

}  // namespace mneme::sim
