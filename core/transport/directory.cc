#include "core/transport/directory.h"

#include "core/store/probes.h"

namespace mneme::node {

std::optional<shard::Node> Directory::find(NodeId id) const {
  if (const shard::Node* node = map_.map().node(id)) return *node;
  auto node = replicas_.logged_node(id);
  if (node) env_.trace.reached(Probe::node_known_from_log);
  return node;
}

bool Directory::is_member(NodeId id) const {
  const auto node = find(id);
  return node && node->state != shard::NodeState::kRemoved && id != identity_.node;
}

std::vector<env::Address> Directory::addresses_of(NodeId id) const {
  std::vector<env::Address> addresses;
  if (const auto node = find(id))
    if (auto address = env::parse_address(node->peer_address)) addresses.push_back(std::move(*address));
  for (const Member& member : config_.cluster)
    if (member.id == id && (addresses.empty() || addresses.front() != member.address))
      addresses.push_back(member.address);
  return addresses;
}

Incarnation Directory::incarnation_of(NodeId id) const {
  if (const auto node = find(id)) return node->incarnation;
  return identity_.incarnation_of(id);
}

bool Directory::has_all_for_neighbours() const {
  if (is_small_cluster()) return true;
  const shard::Shard* meta = map_.map().shard(shard::kMetaGroup);
  return meta && (member_on(meta->configuration(), identity_.node) || replicas_.find(shard::kMetaGroup));
}

std::set<NodeId> Directory::neighbours() const {
  const shard::Map& map = map_.map();
  std::set<NodeId> nodes;
  if (has_all_for_neighbours()) {
    for (const auto& [id, node] : map.nodes()) nodes.insert(id);
    return nodes;
  }
  auto add = [&](GroupId group) {
    const shard::Shard* shard = map.live_or_staged(group);
    if (!shard) return;
    for (const shard::Member& member : shard->configuration()) nodes.insert(member.replica.node);
    if (const shard::Operation* operation = shard->pending(); operation && operation->target)
      nodes.insert(operation->target.node);
  };
  add(shard::kMetaGroup);
  for (const auto& [group, replica] : replicas_.all()) {
    add(group);
    // The replica's configuration may be newer than the map.
    for (ReplicaId id : replica->raft().memberships().now().members()) nodes.insert(id.node());
  }
  return nodes;
}

}  // namespace mneme::node
