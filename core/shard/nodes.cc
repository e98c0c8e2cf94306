// Map::apply for the commands about the cluster and its nodes.
#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "core/shard/founding.h"
#include "core/shard/map.h"
#include "core/store/limits.h"

namespace mneme::shard {

namespace {

Result<void> check_texts(const std::string& peer, const std::string& client, const std::string& rack) {
  if (peer.empty() || client.empty())
    return fail(ErrorCode::kInvalid, "a node needs an address for its peers and one for clients");
  if (std::max(peer.size(), client.size()) > limits::kMaxAddressBytes)
    return fail(ErrorCode::kTooLarge, fmt::format("an address has more than {} bytes", limits::kMaxAddressBytes));
  if (rack.size() > limits::kMaxRackBytes)
    return fail(ErrorCode::kTooLarge, fmt::format("a rack's name has more than {} bytes", limits::kMaxRackBytes));
  return {};
}

Result<void> check_founders(const std::vector<Founder>& nodes) {
  if (nodes.empty()) return fail(ErrorCode::kInvalid, "a cluster needs at least one node");
  if (nodes.size() > limits::kMaxClusterNodes)
    return fail(ErrorCode::kTooLarge, fmt::format("a cluster has at most {} nodes", limits::kMaxClusterNodes));
  std::vector<Incarnation> incarnations;
  std::vector<std::string> addresses;
  for (size_t i = 0; i < nodes.size(); ++i) {
    const Founder& node = nodes[i];
    if (!node.id || !node.incarnation || node.id.value >= UINT64_MAX - limits::kMaxClusterNodesEver)
      return fail(ErrorCode::kInvalid, "every founding node needs an id from 1 on and an incarnation");
    if (i > 0 && node.id <= nodes[i - 1].id)
      return fail(ErrorCode::kInvalid, fmt::format("founding nodes are not sorted by id at node {}", node.id.value));
    TRY(check_texts(node.peer_address, node.client_address, node.rack));
    incarnations.push_back(node.incarnation);
    addresses.push_back(node.peer_address);
  }
  std::sort(incarnations.begin(), incarnations.end());
  std::sort(addresses.begin(), addresses.end());
  if (std::adjacent_find(incarnations.begin(), incarnations.end()) != incarnations.end())
    return fail(ErrorCode::kInvalid,
                "two founding nodes have the same incarnation: give each node its own data directory");
  if (auto twice = std::adjacent_find(addresses.begin(), addresses.end()); twice != addresses.end())
    return fail(ErrorCode::kInvalid, fmt::format("two founding nodes have the address {}", *twice));
  return {};
}

}  // namespace

Result<Answer> Map::on(const FoundCluster& command) {
  std::string bytes;
  shard::encode(Command(command), bytes);
  const uint64_t founding = xxh3(bytes);
  if (cluster_) {
    if (founding_ == founding) return Answer{.group = kFirstDataGroup};
    return fail(
        ErrorCode::kExists,
        fmt::format("cluster {:016x} exists already; to add a node, start it with `mneme node --join HOST:PORT`",
                    cluster_.value));
  }
  if (!command.cluster) return fail(ErrorCode::kInvalid, "a cluster needs an id other than 0");
  TRY(check_founders(command.nodes));
  if (command.replication_factor < 1 || command.replication_factor >= limits::kMaxReplicas ||
      command.replication_factor > command.nodes.size())
    return fail(ErrorCode::kInvalid,
                fmt::format("{} nodes cannot hold {} replicas of each shard: choose 1 to {}", command.nodes.size(),
                            command.replication_factor, std::min(command.nodes.size(), limits::kMaxReplicas - 1)));
  if (command.shards < 1 || command.shards > kSlots)
    return fail(ErrorCode::kInvalid,
                fmt::format("a cluster is founded with 1 to {} shards, not {}", kSlots, command.shards));

  owners_.edit().resize(kSlots);
  cluster_ = command.cluster;
  founding_ = founding;
  rules_ = command.rules;
  settings_ = command.settings;
  cluster_version_ = command.cluster_version;
  replication_factor_ = static_cast<uint16_t>(command.replication_factor);
  for (const Founder& f : command.nodes)
    nodes_.set(f.id, {f.id, f.incarnation, f.peer_address, f.client_address, f.rack, NodeState::kUp, 0});
  next_ids_.node = command.nodes.back().id.next();

  const std::vector<NodeId> circle = across_racks(command.nodes);
  const FirstShards first{circle, command.replication_factor, command.shards, Epoch(1)};
  for (uint32_t i = 0; i <= command.shards; ++i) {  // the meta group, then the data groups
    const Shard shard = first.make(i, GroupId(kMetaGroup.value + i));
    give_slots(shard.slots, shard.group());
    shards_.set(shard.group(), shard);
  }
  next_ids_.group = GroupId(kFirstDataGroup.value + command.shards);
  ++version_;
  return Answer{.group = kFirstDataGroup};
}

void Map::give_slots(const SlotSet& slots, GroupId owner) {
  std::vector<GroupId>& owners = owners_.edit();
  for (SlotRange range : slots.ranges()) std::fill(owners.begin() + range.begin, owners.begin() + range.end, owner);
}

void Map::change_state(Node node, NodeState state) {
  node.state = state;
  ++node.revision;
  ++version_;
  nodes_.set(node.id, std::move(node));
  if (state == NodeState::kUp) grow_replication_factor();
}

Result<const Node*> Map::known_node(NodeId id) {
  if (const Node* found = nodes_.find(id)) return found;
  return fail(ErrorCode::kNotFound,
              fmt::format("node {} is unknown; `mneme cluster status` lists the nodes", id.value));
}

size_t Map::nodes_up() const {
  return static_cast<size_t>(
      std::count_if(nodes_.begin(), nodes_.end(), [](const auto& n) { return n.second.state == NodeState::kUp; }));
}

FoundCluster Map::founding() const {
  FoundCluster command{.cluster = cluster_,
                       .cluster_version = cluster_version_,
                       .replication_factor = replication_factor_,
                       .shards = static_cast<uint32_t>(shards_.size() - 1),
                       .rules = rules_,
                       .settings = settings_};
  for (const auto& [id, node] : nodes_)
    command.nodes.push_back({id, node.incarnation, node.peer_address, node.client_address, node.rack});
  return command;
}

Result<Answer> Map::on(const AddNode& command) {
  if (!command.incarnation) return fail(ErrorCode::kInvalid, "a node that joins needs an incarnation");
  TRY(check_texts(command.peer_address, command.client_address, command.rack));
  size_t members = 0;
  const Node* at_address = nullptr;
  for (const auto& [id, node] : nodes_) {
    if (node.incarnation == command.incarnation) {
      if (node.state != NodeState::kRemoved) return Answer{.node = id};
      return fail(ErrorCode::kRefused, fmt::format("this data directory belonged to node {}, which was removed; start "
                                                   "the node with an empty one",
                                                   id.value));
    }
    if (node.state == NodeState::kRemoved) continue;
    ++members;
    if (node.peer_address == command.peer_address) at_address = &node;
  }
  if (at_address)
    return fail(ErrorCode::kExists, fmt::format("{} is the address of node {}, which has another data directory; use "
                                                "another address, or remove node {} first",
                                                command.peer_address, at_address->id.value, at_address->id.value));
  if (members >= limits::kMaxClusterNodes || nodes_.size() >= limits::kMaxClusterNodesEver)
    return fail(ErrorCode::kTooLarge,
                fmt::format("the cluster has {} nodes and remembers {} removed ones; it cannot have more", members,
                            nodes_.size() - members));
  NodeId id = next_ids_.node;
  next_ids_.node = next_ids_.node.next();
  nodes_.set(id, {id, command.incarnation, command.peer_address, command.client_address, command.rack,
                  NodeState::kJoining, 0});
  ++version_;
  return Answer{.node = id};
}

Result<Answer> Map::on(const NodeUp& command) {
  const Node& node = *TRY(known_node(command.node));
  if (node.incarnation != command.incarnation)
    return fail(ErrorCode::kRefused, fmt::format("the cluster knows node {} with another data directory; if that is "
                                                 "lost, start the node with `mneme node --join HOST:PORT`",
                                                 node.id.value));
  if (node.state == NodeState::kRemoved)
    return fail(ErrorCode::kRefused, fmt::format("node {} was removed; start it with an empty data directory to join "
                                                 "again under a new id",
                                                 node.id.value));
  if (node.state == NodeState::kJoining) {
    change_state(node, NodeState::kUp);
  }
  return Answer{.node = command.node};
}

Result<Answer> Map::on(const DrainNode& command) {
  const Node& node = *TRY(known_node(command.node));
  const NodeState from = command.drain ? NodeState::kUp : NodeState::kDraining;
  const NodeState to = command.drain ? NodeState::kDraining : NodeState::kUp;
  if (node.state == to) return Answer{.node = node.id};
  if (node.state != from)
    return fail(ErrorCode::kRefused,
                fmt::format("node {} is {}, so there is nothing to drain", node.id.value, name_of(node.state)));
  if (node.revision != command.revision)
    return fail(
        ErrorCode::kRefused,
        fmt::format("node {} has changed in the meantime; check `mneme cluster status` and try again", node.id.value));
  if (command.drain && nodes_up() - 1 < replication_factor_)
    return fail(
        ErrorCode::kRefused,
        fmt::format("without node {} only {} nodes are up, too few for {} replicas of each shard; add a node first",
                    node.id.value, nodes_up() - 1, replication_factor_));
  change_state(node, to);
  return Answer{.node = command.node};
}

Result<Answer> Map::on(const RemoveNode& command) {
  const Node& node = *TRY(known_node(command.node));
  if (node.state == NodeState::kRemoved) return Answer{.node = node.id};
  if (layout_.staged && std::ranges::count(layout_.staged->plan.nodes, node.id) > 0) return refuse_during_reshard();
  size_t held = 0;
  for (const auto& [group, shard] : shards_) {
    if (member_on(shard.configuration(), node.id)) ++held;
    const Operation* operation = shard.pending();
    if (operation && (operation->source.node == node.id || operation->target.node == node.id))
      return fail(ErrorCode::kRefused,
                  fmt::format("operation {} on shard {} ({}) needs node {}; wait until it has ended",
                              operation->id.value, group.value, text_of(operation->action), node.id.value));
  }
  if (held > 0)
    return fail(ErrorCode::kRefused, fmt::format("node {} has {} replicas; move them with `mneme cluster drain` first",
                                                 node.id.value, held));
  if (node.state == NodeState::kUp && nodes_up() - 1 < replication_factor_)
    return fail(
        ErrorCode::kRefused,
        fmt::format("without node {} only {} nodes are up, too few for {} replicas of each shard; add a node first",
                    node.id.value, nodes_up() - 1, replication_factor_));
  change_state(node, NodeState::kRemoved);
  return Answer{.node = command.node};
}

Result<Answer> Map::on(const SetAddress& command) {
  Node node = *TRY(known_node(command.node));
  if (node.state == NodeState::kRemoved)
    return fail(ErrorCode::kRefused, fmt::format("node {} was removed; it has no address", node.id.value));
  if (node.peer_address == command.peer_address && node.client_address == command.client_address)
    return Answer{.node = node.id};
  TRY(check_texts(command.peer_address, command.client_address, node.rack));
  if (node.revision != command.revision)
    return fail(ErrorCode::kRefused, fmt::format("node {} has changed in the meantime", node.id.value));
  for (const auto& [id, other] : nodes_)
    if (id != node.id && other.state != NodeState::kRemoved && command.peer_address != kNoAddress &&
        other.peer_address == command.peer_address)
      return fail(ErrorCode::kExists, fmt::format("{} is the address of node {}; start node {} with another one",
                                                  command.peer_address, id.value, node.id.value));
  node.peer_address = command.peer_address;
  node.client_address = command.client_address;
  change_state(node, node.state);
  return Answer{.node = command.node};
}

Result<Answer> Map::on(const SetRack& command) {
  Node node = *TRY(known_node(command.node));
  if (node.rack == command.rack) return Answer{.node = node.id};
  TRY(check_texts(node.peer_address, node.client_address, command.rack));
  if (node.revision != command.revision)
    return fail(ErrorCode::kRefused, fmt::format("node {} has changed in the meantime", node.id.value));
  node.rack = command.rack;
  change_state(node, node.state);
  return Answer{.node = command.node};
}

// The time may go back; otherwise one wrong clock could hide missing backups for years.
Result<Answer> Map::on(const NoteBackup& command) {
  if (command.began_ms <= 0 || command.began_ms > limits::kMaxTimeMs)
    return fail(ErrorCode::kInvalid, "the time of the backup is not valid");
  if (last_backup_ms_ == command.began_ms) return Answer{};
  if (last_backup_ms_ != command.previous_ms)
    return fail(ErrorCode::kRefused, "another backup has ended in the meantime");
  last_backup_ms_ = command.began_ms;
  ++version_;
  return Answer{};
}

Result<Answer> Map::on(const SetReplicationFactor& command) {
  if (replication_factor_ == command.to && factor_before_recovery_ == 0 && settings_.replicas == 0) return Answer{};
  if (replication_factor_ != command.from)
    return fail(ErrorCode::kRefused,
                fmt::format("the replication factor is {} by now, not {}; check `mneme cluster status` and try again",
                            replication_factor_, command.from));
  if (command.to < 1 || command.to >= limits::kMaxReplicas)
    return fail(ErrorCode::kInvalid, fmt::format("the replication factor must be from 1 to {}, not {}",
                                                 limits::kMaxReplicas - 1, command.to));
  if (command.to > nodes_up())
    return fail(
        ErrorCode::kRefused,
        fmt::format("{} nodes are up, too few for {} replicas of each shard; add nodes first", nodes_up(), command.to));
  replication_factor_ = static_cast<uint16_t>(command.to);
  factor_before_recovery_ = 0;
  if (std::exchange(settings_.replicas, 0) != 0) ++settings_.revision;
  ++version_;
  return Answer{};
}

Result<Answer> Map::on(const RaiseClusterVersion& command) {
  if (command.to > cluster_version_) {
    cluster_version_ = command.to;
    ++version_;
    grow_replication_factor();
  }
  return Answer{};
}

}  // namespace mneme::shard
