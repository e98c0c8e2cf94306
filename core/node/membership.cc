#include "core/node/membership.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/cluster/address.h"
#include "core/node/data_directory.h"
#include "core/store/tuning.h"

namespace mneme::node {

namespace {

constexpr int kStaleListingPauses = 5;  // so many of Tuning::member_pause until a listed address is tried again

std::unexpected<Error> removed(NodeId node) {
  return fail(ErrorCode::kRefused, fmt::format("this data directory belonged to node {}, which was removed from the "
                                               "cluster; start the node with an empty one to join again",
                                               node.value));
}

}  // namespace

Result<void> Membership::enter() { return config_.join.empty() ? found() : join(); }

void Membership::watch(fiber::Scope& scope, bool is_new) {
  if (!is_new) scope.spawn("join check", [this] { return check_join(); });
  scope.spawn("membership", [this] { return end_when_removed(); });
}

// Waits until the incarnations of all founders are known. Each founder tells its own. But a founder may be lost for
// good after only some of the others have heard of it; the rest learn its incarnation from their shard map. Suspends.
Result<std::vector<std::pair<NodeId, Incarnation>>> Membership::learn_founders() {
  if (config_.cluster.empty()) return std::vector{std::pair(identity_.node, identity_.incarnation)};
  shard::Map told;
  for (Instant ask_at = env_.clock.now() + env_.tuning.member_pause;;) {
    std::vector<std::pair<NodeId, Incarnation>> founders;
    for (const Member& member : config_.cluster) {
      const Incarnation incarnation = member.id == identity_.node ? identity_.incarnation
                                      : told.node(member.id)      ? told.node(member.id)->incarnation
                                                                  : connections_.known_incarnation(member.id);
      if (incarnation) founders.emplace_back(member.id, incarnation);
    }
    if (told.cluster() && told.cluster() != cluster_id_of(founders, config_))
      return fail(ErrorCode::kRefused,
                  fmt::format("cluster {:016x} was founded with another --cluster, --together, --shards or "
                              "--copies: give all nodes the same",
                              told.cluster().value));
    if (founders.size() == config_.cluster.size()) return founders;
    auto news = fiber::with_deadline(env_.scheduler, env_.clock.timers(), ask_at,
                                     [this] { return connections_.wait_for_news(); });
    if (news) continue;
    if (news.error().code != ErrorCode::kTimeout) return std::unexpected(std::move(news).error());
    for (const Member& member : config_.cluster)
      if (!told.cluster() && connections_.known_incarnation(member.id))
        told = joining_.fetch_map(member.address).value_or(shard::Map());
    ask_at = env_.clock.now() + env_.tuning.member_pause;
  }
}

// Founds the cluster, which makes this node a member for good. Suspends.
Result<void> Membership::found() {
  auto members = TRY(learn_founders());
  // If this node's disk was wiped, the others have founded the cluster with its former incarnation. Then their cluster
  // id differs from the one that this node computes.
  const ClusterId cluster = cluster_id_of(members, config_);
  for (const Member& member : config_.cluster) {
    const ClusterId theirs = member.id == identity_.node ? ClusterId() : connections_.known_cluster(member.id);
    if (theirs && theirs != cluster)
      return fail(
          ErrorCode::kRefused,
          fmt::format(
              "node {} belongs to cluster {:016x}, which was founded with other data directories, "
              "--together, --shards or --copies; a wiped or replaced node cannot come back under its old id: start "
              "it with an empty directory and --join",
              member.id.value, theirs.value));
  }
  identity_.members = std::move(members);
  identity_.cluster = cluster;
  TRY(adopt_founding_map());
  env::log_event(env_.trace, {env::TraceEvent::kRoutine}, env::Level::kNotice, "node", "cluster {:016x} founded",
                 identity_.cluster.value);
  return map_.save();
}

Result<void> Membership::join() {
  for (size_t attempt = 0;; ++attempt) {
    const env::Address& address = config_.join[attempt % config_.join.size()];
    auto id = joining_.join(address, configured_address(config_, NodeId()));
    if (id) {
      identity_.node = *id;
      identity_.cluster = map_.map().cluster();
      env::log(env_.trace, env::Level::kNotice, "node", "joined cluster {:016x} as node {}", identity_.cluster.value,
               id->value);
      return map_.save();
    }
    if (id.error().code == ErrorCode::kRefused) return std::unexpected(id.error());
    env::log(env_.trace, env::Level::kWarn, "node", "cannot join through {}: {}", env::to_string(address),
             id.error().message);
    env_.clock.sleep_for(env_.scheduler, env_.tuning.join_pause);
  }
}

Result<void> Membership::adopt_founding_map() {
  auto map = std::make_shared<shard::Map>();
  TRY(map->apply(founding_command(config_, identity_)));
  map_.adopt_if_newer(std::move(map));
  return {};
}

// With --founders, the first founder makes the map, and the others wait until it gives them theirs. Suspends.
bool Membership::is_only_member(const std::vector<env::Address>& others) {
  if (config_.founders.empty() || identity_.node != NodeId(1) ||
      identity_.cluster != cluster_id_of(identity_.members, config_))
    return false;
  return std::ranges::all_of(others, [this](const env::Address& address) {
    if (std::ranges::count(config_.founders, address) == 0) return true;
    const auto answer = joining_.greet(address);
    return answer && !answer->cluster;
  });
}

Result<void> Membership::fetch_map() {
  const std::vector<env::Address> addresses = other_addresses(config_, identity_.node);
  for (size_t attempt = 0;; ++attempt) {
    const env::Address& address = addresses[attempt % addresses.size()];
    TRY(joining_.check_cluster(address));
    auto map = joining_.fetch_map(address);
    if (map && map->cluster() == identity_.cluster) {
      map_.adopt_whole_if_newer(std::move(*map));
      return {};
    }
    if (!map && map.error().code == ErrorCode::kRefused) return std::unexpected(std::move(map).error());
    if (is_only_member(addresses)) return adopt_founding_map();
    env::log(env_.trace, env::Level::kWarn, "node", "cannot get the shard map from {}: {}", env::to_string(address),
             map ? "it belongs to another cluster" : map.error().message);
    env_.clock.sleep_for(env_.scheduler, env_.tuning.join_pause);
  }
}

// Checks that a node which has joined a cluster is not started with the --join addresses of another one.
Result<void> Membership::check_join() {
  for (const env::Address& address : config_.join) TRY(joining_.check_cluster(address));
  return {};
}

// Ends a node that was removed from the cluster while it was down or cut off. The other nodes refuse it; it then asks
// one of them whether it is still a member.
Result<void> Membership::end_when_removed() {
  const shard::Node* own = map_.map().node(identity_.node);
  if (own && own->state == shard::NodeState::kRemoved) return removed(own->id);
  for (;;) {
    auto still_member = joining_.join(connections_.wait_for_refusal(), {});
    if (!still_member && still_member.error().code == ErrorCode::kRefused)
      return std::unexpected(std::move(still_member).error());
    env_.clock.sleep_for(env_.scheduler, env_.tuning.member_pause);
  }
}

Result<void> Membership::wait_for_removal() {
  for (;; map_.wait_for_change(map_.version()))
    if (const shard::Node* own = map_.map().node(identity_.node); own && own->state == shard::NodeState::kRemoved)
      return removed(own->id);
}

Result<void> Membership::keep_address() {
  warn_if_unreachable();
  for (;; env_.clock.sleep_for(env_.scheduler, env_.tuning.member_pause)) {
    const auto map = map_.shared();
    const shard::Node* own = map->node(identity_.node);
    const std::string wanted = own ? wanted_address(config_, *own, map->nodes().size() == 1) : std::string();
    if (!own || own->state == shard::NodeState::kRemoved || own->peer_address == wanted) {
      map_.wait_for_change(map->version());
      continue;
    }
    if (is_stale_listing(*own, wanted)) {
      env_.clock.sleep_for(env_.scheduler, kStaleListingPauses * env_.tuning.member_pause);
      continue;
    }
    if (auto changed = change_address(*map, *own, wanted); !changed)
      env::log(env_.trace, env::Level::kWarn, "node", "cannot change the address from {} to {} yet: {}",
               own->peer_address, wanted, changed.error().message);
  }
}

void Membership::tell_rack() {
  for (;;) {
    const auto map = map_.shared();
    const shard::Node* own = map->node(identity_.node);
    if (own && (own->rack == config_.rack || own->state == shard::NodeState::kRemoved)) return;
    if (!own) {
      map_.wait_for_change(map->version());
      continue;
    }
    (void)reconciler_.tell({shard::SetRack{own->id, own->revision, config_.rack}},
                           env_.clock.now() + config_.request_timeout);
    env_.clock.sleep_for(env_.scheduler, env_.tuning.member_pause);
  }
}

// For a node that was started on another address than the cluster knows, without being told to change it. Suspends.
void Membership::warn_if_unreachable() {
  const auto map = map_.shared();
  const shard::Node* own = map->node(identity_.node);
  if (!own || map->nodes().size() == 1 || wanted_address(config_, *own, false) != own->peer_address) return;
  const auto known = env::parse_address(own->peer_address);
  if (!known || *known == config_.listen || !config_.advertise.host.empty() || joining_.reaches_self(*known)) return;
  env::log(env_.trace, env::Level::kWarn, "node",
           "the cluster knows this node at {0}, but it listens on {1} and cannot reach itself at {0}; start it with "
           "--listen {0}, or with --advertise and its new address",
           own->peer_address, env::to_string(config_.listen));
}

// A node that has moved by Config::advertise may still be started with the list of the founding. So an address from
// that list replaces a usable one only if the node listens there, or reaches itself there. Suspends.
bool Membership::is_stale_listing(const shard::Node& own, const std::string& wanted) {
  const auto listed = env::parse_address(wanted);
  if (!config_.advertise.host.empty() || config_.cluster.empty() || !listed || *listed == config_.listen) return false;
  const auto known = env::parse_address(own.peer_address);
  return known && !is_unspecified(*known) && !joining_.reaches_self(*listed);
}

Result<void> Membership::change_address(const shard::Map& map, const shard::Node& own, const std::string& wanted) {
  auto tell = [&](const shard::Node& node, const std::string& address) -> Result<void> {
    auto told = TRY(reconciler_.tell({shard::SetAddress{node.id, node.revision, address, address}},
                                     env_.clock.now() + config_.request_timeout));
    TRY(std::move(told.front()));
    return {};
  };
  // No two nodes have the same address in the map. If nodes have exchanged addresses, each first gives its old one up.
  // An address of a silent node can be taken from it (core/transport/liveness.h).
  for (const auto& [id, holder] : map.nodes()) {
    if (holder.peer_address != wanted || holder.state == shard::NodeState::kRemoved) continue;
    const bool is_wanted_by_other = std::ranges::any_of(
        config_.cluster, [&](const Member& member) { return env::to_string(member.address) == own.peer_address; });
    if (is_wanted_by_other) return tell(own, fmt::format("moving-{}", own.id.value));
    (void)tell(holder, std::string(shard::kNoAddress));
  }
  // The others cannot reach this node under its old address, and may need its vote to commit the change. So it sends
  // the new one to each member of the meta group directly, and to the nodes of --join, in case all have moved.
  std::vector<env::Address> others;
  for (const shard::Member& member : map.shard(shard::kMetaGroup)->configuration())
    if (member.replica.node != own.id)
      if (auto address = connections_.address_of(member.replica.node)) others.push_back(std::move(*address));
  if (others.empty()) return tell(own, wanted);
  Result<NodeId> told;
  for (const env::Address& address : others)
    if ((told = joining_.join(address, wanted))) return {};
  // Only a node of this cluster has a map with this node. Any other would admit it as a new one.
  for (const env::Address& address : config_.join)
    if (joining_.fetch_map(address) && joining_.join(address, wanted)) return {};
  // The meta group may have members that this map does not show yet.
  for (const auto& [id, node] : map.nodes()) {
    if (id == own.id || node.state == shard::NodeState::kRemoved) continue;
    const auto address = connections_.address_of(id);
    if (address && std::ranges::count(others, *address) == 0 && joining_.fetch_map(*address) &&
        joining_.join(*address, wanted))
      return {};
  }
  return std::unexpected(std::move(told).error());
}

// Refuses an address that mixes loopback and other addresses: either all nodes are on one machine, or none may use
// loopback.
Result<void> Membership::check_reach(const std::string& address) const {
  const shard::Node* own = map_.map().node(identity_.node);
  const auto theirs = env::parse_address(address);
  const auto ours = env::parse_address(own ? own->peer_address : std::string());
  if (!theirs || is_unspecified(*theirs))
    return fail(ErrorCode::kRefused,
                fmt::format("other nodes cannot connect to '{}': start the node with --advertise HOST:PORT", address));
  if (!ours || is_loopback(*theirs) == is_loopback(*ours)) return {};
  return fail(ErrorCode::kRefused, is_loopback(*theirs)
                                       ? fmt::format("{} is a loopback address, but the cluster has nodes on other "
                                                     "machines: start the node with --advertise HOST:PORT",
                                                     address)
                                       : fmt::format("node {} has the loopback address {}, so nodes on other machines "
                                                     "cannot join: restart it with --advertise HOST:PORT first",
                                                     own->id.value, own->peer_address));
}

Result<NodeId> Membership::admit(Incarnation incarnation, const std::string& address, const std::string& rack) {
  const Instant deadline = env_.clock.now() + config_.request_timeout;
  const auto map = map_.shared();
  const shard::Node* at_address = nullptr;
  for (const auto& [id, node] : map->nodes()) {
    if (node.incarnation != incarnation) {
      if (node.state != shard::NodeState::kRemoved && node.peer_address == address) at_address = &node;
      continue;
    }
    if (node.state == shard::NodeState::kRemoved) return removed(id);
    if (address.empty() || address == node.peer_address) return id;
    connections_.set_reported_address(id, TRY(env::parse_address(address)));
    auto told = TRY(reconciler_.tell({shard::SetAddress{id, node.revision, address, address}}, deadline));
    TRY(std::move(told.front()));
    return id;
  }
  if (address.empty())
    return fail(ErrorCode::kUnavailable, "this node does not have the joining node in its shard map yet; try again");
  TRY(check_reach(address));
  std::vector<shard::Command> commands;
  // The meta group's leader takes the address away only from a silent node (core/transport/liveness.h).
  if (at_address)
    commands.push_back(shard::SetAddress{at_address->id, at_address->revision, std::string(shard::kNoAddress),
                                         std::string(shard::kNoAddress)});
  commands.push_back(shard::AddNode{incarnation, address, address, rack});
  auto told = TRY(reconciler_.tell(commands, deadline));
  // The node at the address is alive, or has changed since this node's map. Both may be temporary.
  if (at_address && !told.front()) return fail(ErrorCode::kUnavailable, told.front().error().message);
  const shard::Answer answer = TRY(std::move(told.back()));
  // The reply to the joining node has the shard map, so wait until that has the node.
  auto known = fiber::with_deadline(env_.scheduler, env_.clock.timers(), deadline, [&]() -> Result<void> {
    while (!map_.map().node(answer.node)) map_.wait_for_change(map_.version());
    return {};
  });
  if (!known)
    return fail(ErrorCode::kUnavailable,
                "the cluster has accepted the node, but this node's shard map does not have it yet; try again");
  return answer.node;
}

}  // namespace mneme::node
