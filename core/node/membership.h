// Makes this node a member of a cluster, keeps its entry in the shard map right, and admits other nodes.
#pragma once

#include <string>

#include "core/cluster/config.h"
#include "core/cluster/identity.h"
#include "core/cluster/map_cache.h"
#include "core/control/reconciler.h"
#include "core/env/env.h"
#include "core/fiber/scope.h"
#include "core/transport/connections.h"
#include "core/transport/joining.h"

namespace mneme::node {

class Membership {
 public:
  // All references outlive the Membership.
  Membership(Env& env, const Config& config, Identity& identity, MapCache& map, Connections& connections,
             Joining& joining, Reconciler& reconciler)
      : env_(env),
        config_(config),
        identity_(identity),
        map_(map),
        connections_(connections),
        joining_(joining),
        reconciler_(reconciler) {}

  // Founds a cluster, or joins one, as the configuration says. Afterwards the identity and the map are those of a
  // member. kRefused: the cluster does not accept this node. Suspends.
  Result<void> enter();
  // For a member that has lost its copy of the shard map: gets one from the nodes of Config::join or Config::cluster.
  // Suspends until one of them answers.
  Result<void> fetch_map();
  // Spawns the fibers that end the node if its peers refuse it as removed, or if the configuration names another
  // cluster. `is_new`: the node has entered its cluster in this process.
  void watch(fiber::Scope& scope, bool is_new);
  // Suspends until the shard map shows this node as removed. Returns the error with which the node must end.
  Result<void> wait_for_removal();
  // The fiber that keeps this node's address in the shard map up to date. The replicas must be open.
  Result<void> keep_address();
  // Suspends until the map has Config::rack as the rack of this node.
  void tell_rack();

  // Adds a node to the shard map: see Admit in core/transport/joining.h. The replicas must be open. Suspends.
  Result<NodeId> admit(Incarnation incarnation, const std::string& address, const std::string& rack);

 private:
  Result<std::vector<std::pair<NodeId, Incarnation>>> learn_founders();
  Result<void> found();
  Result<void> adopt_founding_map();
  bool is_only_member(const std::vector<env::Address>& others);
  Result<void> join();
  Result<void> check_join();
  Result<void> end_when_removed();
  void warn_if_unreachable();
  bool is_stale_listing(const shard::Node& own, const std::string& wanted);
  Result<void> change_address(const shard::Map& map, const shard::Node& own, const std::string& wanted);
  Result<void> check_reach(const std::string& address) const;

  Env& env_;
  const Config& config_;
  Identity& identity_;
  MapCache& map_;
  Connections& connections_;
  Joining& joining_;
  Reconciler& reconciler_;
};

}  // namespace mneme::node
