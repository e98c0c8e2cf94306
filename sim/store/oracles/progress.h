// Judges whether the cluster of a kv run can make progress, whether it must, and whether it has settled.
//
// Sets of machines are bit sets: bit n stands for machine n (cluster/nodes.h).
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "core/shard/map.h"
#include "sim/store/cluster/cluster.h"
#include "sim/store/oracles/oracle.h"

namespace mneme::sim {

class KvProgress {
 public:
  // All references outlive this object.
  KvProgress(World& world, const Options& options, const KvOracle& oracle, const KvNodes& nodes, const KvDamage& damage,
             const KvCluster& cluster);

  // Selects the machines to heal first: a random minimal set on which every group has a majority of undamaged replicas.
  // The set has no machine whose disk lost more than checkpoints. All machines if there is no such set, or if heal =
  // all.
  uint64_t quorum_to_heal() const;
  // Whether every group has a majority on these machines, and will still have one when its pending operation is done.
  bool can_progress(uint64_t machines) const { return can_progress(machines, false); }
  // Whether every group must work again once all machines are up: a majority of its replicas is undamaged, or is in
  // good standing again as far as the oracle sees.
  bool must_progress() const;
  // A sentence about what is still to be done once everything was healed: an operation that has not ended, a shard
  // without the replicas that it should have, a removed node that runs, or files of a removed replica. Nothing: all is
  // done.
  std::optional<std::string> unsettled() const;
  // Describes the state of each node and each of its replicas, a line each: the evidence for a run without progress.
  std::string account() const;

 private:
  // `intact_only`: do not count replicas that damage has affected.
  bool can_progress(uint64_t machines, bool intact_only) const;
  // Whether the shard will have a majority on these machines when its pending operation is done.
  bool can_progress(uint64_t machines, const shard::Shard& shard) const;
  // Whether the node's data is on a machine that is neither off nor lost.
  bool is_alive(NodeId id) const;
  std::optional<std::string> unused_node() const;
  std::optional<std::string> crowded_rack(const shard::Shard& shard) const;
  std::optional<std::string> left_files() const;
  std::optional<std::string> unsettled(const shard::Shard& shard, bool balanced) const;

  World& world_;
  const Options& options_;
  const KvOracle& oracle_;
  const KvNodes& nodes_;
  const KvDamage& damage_;
  const KvCluster& cluster_;
};

}  // namespace mneme::sim
