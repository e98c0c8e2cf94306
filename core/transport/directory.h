// Finds the other nodes of the cluster: their addresses and incarnations, and which of them are neighbours.
//
// The shard map has all nodes. It may be older than the log of the meta group, for example after a loss of power of all
// nodes; then the voters that the log names must reach each other before one of them can lead and commit it. So nodes
// are also looked up in that log. The log adds a node before a configuration names it. An entry that is never committed
// does no harm: a node that was not admitted has no id to connect with. While the cluster is being founded there is no
// map, and Config::cluster names the nodes.
//
// Up to Config::link_all_up_to nodes, all nodes are neighbours of each other. In a larger cluster the neighbours of a
// node are the nodes that share a group with it and the members of the meta group. Members of the meta group have all
// nodes as neighbours.
#pragma once

#include <optional>
#include <set>

#include "core/cluster/config.h"
#include "core/cluster/identity.h"
#include "core/cluster/map_cache.h"
#include "core/replica/replica_table.h"

namespace mneme::node {

class Directory {
 public:
  // All references outlive the Directory.
  Directory(const Env& env, const Config& config, const Identity& identity, const MapCache& map,
            const replica::ReplicaTable& replicas)
      : env_(env), config_(config), identity_(identity), map_(map), replicas_(replicas) {}

  // The node's entry in the map or in the log.
  std::optional<shard::Node> find(NodeId node) const;
  // True if there is such a node other than this one, and it was not removed.
  bool is_member(NodeId node) const;
  // Where the node may be: by its entry, and by Config::cluster, which is newer if all nodes have moved. Look it up for
  // each attempt to connect: if only the log has the node, its entry may be replaced, and the id given to another node.
  std::vector<env::Address> addresses_of(NodeId node) const;
  // The incarnation that the cluster knows of the node's data directory; 0: the node is unknown.
  Incarnation incarnation_of(NodeId node) const;

  bool is_small_cluster() const { return map_.map().nodes().size() <= config_.link_all_up_to; }
  // May contain this node, and nodes that were removed.
  std::set<NodeId> neighbours() const;

 private:
  bool has_all_for_neighbours() const;

  const Env& env_;
  const Config& config_;
  const Identity& identity_;
  const MapCache& map_;
  const replica::ReplicaTable& replicas_;
};

}  // namespace mneme::node
