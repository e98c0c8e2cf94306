// Membership for nodes that all have the same command line, such as the pods of a StatefulSet (Config::founders).
//
// A node with an empty directory cannot know whether the cluster is new, or its own disk was lost. So it asks the
// founders and the nodes of Config::join, again and again, until one of these is true:
//
//   - One of them is a member of a cluster, and admits this node. If the cluster was founded with this very directory,
//     the node enters as a founder. Otherwise it gets a new id, so it never votes in the name of a lost directory.
//   - This node is the first founder, every other founder has answered, and no answer names a cluster. Then it founds
//     the cluster with their incarnations. Silence is no answer, so an outage never causes a second cluster.
//
// A node names the cluster in its answers even before it has asked for admission. Otherwise the first founder could
// admit the node, lose its disk, and hear "no cluster" while the admission is still on its way.
//
// An admitted node takes over the address from its old node id (Membership::admit()). The leader of the meta group
// drains and removes nodes without an address. The progress of this is in the shard map, so it survives any restart.
#pragma once

#include <vector>

#include "core/cluster/config.h"
#include "core/cluster/identity.h"
#include "core/cluster/map_cache.h"
#include "core/control/reconciler.h"
#include "core/env/env.h"
#include "core/transport/joining.h"

namespace mneme::node {

class Discovery {
 public:
  // All references outlive the Discovery.
  Discovery(Env& env, const Config& config, Identity& identity, MapCache& map, Joining& joining, Reconciler& reconciler)
      : env_(env), config_(config), identity_(identity), map_(map), joining_(joining), reconciler_(reconciler) {}

  // Has the contract of Membership::enter(). Suspends.
  Result<void> enter();
  // The fiber that drains and removes replaced nodes. The replicas must be open.
  void retire_replaced_nodes();

 private:
  using Founders = decltype(Identity::members);

  // These three fail with kRefused, which is final, or with another error that says what to wait for.
  Result<void> try_to_enter();
  Result<void> enter_through(const env::Address& member, ClusterId cluster);
  Result<void> found(NodeId self, Founders founders);

  Env& env_;
  const Config& config_;
  Identity& identity_;
  MapCache& map_;
  Joining& joining_;
  Reconciler& reconciler_;
};

}  // namespace mneme::node
