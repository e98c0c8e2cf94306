// The nodes of a recovered cluster, on new machines. Call all functions in a fiber of the world; they suspend, and
// return an error for a violation.
//
// Each shard has one replica, so this is also where a run damages data of which no other node has a copy.
#pragma once

#include <map>

#include "core/cluster/config.h"
#include "core/replica/observer.h"
#include "sim/store/clients/recovery/oracle.h"
#include "sim/store/cluster/disks/image.h"
#include "sim/store/cluster/disks/tool_machine.h"

namespace mneme::sim {

inline constexpr size_t kRecoveredSegmentBytes = 64 * limits::kKiB;

class RecoveredCluster final : replica::Observer {
 public:
  // All references outlive this object. Clients run on `client`.
  RecoveredCluster(World& world, fiber::Scope& scope, ToolMachine& client, const Tuning& tuning,
                   const node::recover::Report& report);

  void add_node(NodeId node, const DiskImage& files);
  // Starts the nodes, writes and reads a key of each shard, and cuts their power.
  Result<void> use();
  // After use(). Damages a file of the node, or replaces one by its counterpart in `foreign`, and starts all nodes
  // again. Then the keys must be there, or the node must refuse. If it recommends --accept-loss, that flag must help.
  Result<void> damage(NodeId node, const DiskImage& foreign);
  // The shards as the nodes have first loaded them.
  const std::map<GroupId, ShardContents>& first_loaded() const { return started_; }

 private:
  void boot_nodes();
  void cut_power();
  Result<void> use_shards(Env& env, bool writes) const;
  void opened(const std::weak_ptr<const replica::Replica>& opened) override;

  World& world_;
  fiber::Scope& scope_;
  ToolMachine& client_;
  const Tuning& tuning_;
  const node::recover::Report& report_;
  node::Config config_;
  std::map<NodeId, Machine*> machines_;
  std::map<GroupId, ShardContents> started_;
  Result<void> nodes_;  // an error: since the last start, a node has ended or has loaded wrong files
};

}  // namespace mneme::sim
