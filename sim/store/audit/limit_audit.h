// Takes a healed cluster to limits that no planned workload reaches, and one step beyond each.
//
//   sizes        A command with the longest key, and one with the most arguments, reach the node's commands. With one
//                byte or one argument more they are refused.
//   replies      An extra node, whose limits are small, keeps to all those that decide replies (small_node/).
//   trials       Further nodes keep to the prices of scripts and the limits of values (small_node/trials.h).
//   splits       Without `balance`: the planner would split the shards above `split_above`, and no others.
//   connections  The peers of a node lose their connections to it several times, and the node is not told. The node
//                keeps at most one old connection of each peer.
//   memory       With the option `memory`: a shard takes four times as much data as a node's budget, returns all of it,
//                and no node keeps more records than its budget.
#pragma once

#include "core/client/client.h"
#include "sim/store/clients/player.h"
#include "sim/store/cluster/cluster.h"
#include "sim/store/oracles/oracle.h"

namespace mneme::sim {

class KvLimitAudit {
 public:
  // All references outlive the audit.
  KvLimitAudit(Env& env, World& world, const Options& options, const KvOracle& oracle, const KvNodes& nodes,
               const KvCluster& cluster)
      : env_(env),
        world_(world),
        options_(options),
        oracle_(oracle),
        nodes_(nodes),
        cluster_(cluster),
        player_(env, world, options, nodes, cluster) {}

  // Suspends. The error says which limit does not hold. `white_box`: look at the replicas, too.
  Result<void> run(bool white_box);

 private:
  Result<void> check_sizes(client::Client& client);
  Result<void> check_planned_splits();
  Result<void> check_connections();
  Result<void> check_memory(client::Client& client, bool white_box);
  Result<void> expect(client::Client& client, std::string_view what, std::vector<std::string_view> command,
                      std::string_view reply);
  size_t session_bytes(uint32_t machine) const;

  Env& env_;
  World& world_;
  const Options& options_;
  const KvOracle& oracle_;
  const KvNodes& nodes_;
  const KvCluster& cluster_;
  KvPlayer player_;
};

}  // namespace mneme::sim
