#include "core/node/discovery.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "core/cluster/address.h"
#include "core/node/data_directory.h"
#include "core/store/tuning.h"

namespace mneme::node {

Result<void> Discovery::enter() {
  for (std::string complaint;; env_.clock.sleep_for(env_.scheduler, env_.tuning.join_pause)) {
    auto entered = try_to_enter();
    if (entered) break;
    if (entered.error().code == ErrorCode::kRefused) return entered;
    if (entered.error().message != complaint) {
      complaint = entered.error().message;
      env::log_event(env_.trace, {env::TraceEvent::kRoutine}, env::Level::kNotice, "node", "waiting for {}", complaint);
    }
  }
  env::log(env_.trace, env::Level::kNotice, "node", "{} cluster {:016x} as node {}",
           identity_.members.empty() ? "joined" : "founded", identity_.cluster.value, identity_.node.value);
  return map_.save();
}

Result<void> Discovery::try_to_enter() {
  Result<void> may_found;
  const auto wait_for = [&](const env::Address& address, std::string_view why) {
    may_found = fail(ErrorCode::kUnavailable, fmt::format("{}: {}", env::to_string(address), why));
  };
  if (config_.advertise != config_.founders.front()) wait_for(config_.founders.front(), "it founds the cluster");
  Founders founders{{NodeId(1), identity_.incarnation}};
  for (const env::Address& address : other_addresses(config_, NodeId())) {
    const bool is_founder = std::ranges::count(config_.founders, address) > 0;
    const auto answer = joining_.greet(address);
    if (!answer) {
      if (is_founder) wait_for(address, answer.error().message);
    } else if (answer->accepted) {
      auto entered = enter_through(address, answer->cluster);
      if (entered || entered.error().code == ErrorCode::kRefused) return entered;
      wait_for(address, entered.error().message);
    } else if (answer->cluster) {
      wait_for(address, "it belongs to a cluster, and is starting");
    } else if (is_founder) {
      if (std::ranges::count(founders, answer->incarnation, &Founders::value_type::second) > 0)
        wait_for(address, "the name leads to the same node as that of another founder");
      founders.emplace_back(NodeId(founders.size() + 1), answer->incarnation);
    }
  }
  TRY(std::move(may_found));
  return found(NodeId(1), std::move(founders));
}

Result<void> Discovery::enter_through(const env::Address& member, ClusterId cluster) {
  identity_.cluster = cluster;  // Answers to other nodes name the cluster while this node asks.
  auto asked = joining_.ask_in_time(member, env::to_string(config_.advertise));
  identity_.cluster = ClusterId();
  auto [self, map] = TRY(std::move(asked));
  if (map.cluster() != cluster) return fail(ErrorCode::kUnavailable, "it has entered another cluster just now");
  // A new node is kJoining until it reports itself as up. Only a founder is up from the start.
  if (map.node(self)->state == shard::NodeState::kJoining) {
    identity_.node = self;
    identity_.cluster = cluster;
    map_.adopt_whole_if_newer(std::move(map));
    return {};
  }
  Founders founders;
  for (const auto& [id, node] : map.nodes())
    if (id.value <= config_.founders.size()) founders.emplace_back(id, node.incarnation);
  if (cluster != cluster_id_of(founders, config_))
    return fail(ErrorCode::kRefused,
                fmt::format("cluster {:016x} was founded with other --founders, --together, --shards or "
                            "--copies: give all nodes the same",
                            cluster.value));
  return found(self, std::move(founders));
}

Result<void> Discovery::found(NodeId self, Founders founders) {
  identity_.node = self;
  identity_.cluster = cluster_id_of(founders, config_);
  identity_.members = std::move(founders);
  auto map = std::make_shared<shard::Map>();
  if (auto made = map->apply(founding_command(config_, identity_)); !made)
    return fail(ErrorCode::kRefused, made.error().message);
  map_.adopt_if_newer(std::move(map));
  return {};
}

// The planner treats a silent, draining node as lost, and recreates its replicas.
void Discovery::retire_replaced_nodes() {
  for (;; env_.clock.sleep_for(env_.scheduler, env_.tuning.member_pause)) {
    const auto map = map_.shared();
    if (map->shard(shard::kMetaGroup)->last_report.leader != identity_.node) continue;
    for (const auto& [id, node] : map->nodes()) {
      if (node.peer_address != shard::kNoAddress || node.state == shard::NodeState::kRemoved) continue;
      const bool is_up = node.state == shard::NodeState::kUp;
      const auto step =
          is_up ? shard::Command(shard::DrainNode{id, node.revision}) : shard::Command(shard::RemoveNode{id});
      if (!shard::Map(*map).apply(step)) continue;  // the successor is not up yet, or replicas are left
      const auto told = reconciler_.tell({step}, env_.clock.now() + config_.request_timeout);
      if (told && told->front())
        env::log(env_.trace, env::Level::kNotice, "node", "{} n{}, because another node has taken its address",
                 is_up ? "draining" : "removed", id.value);
    }
  }
}

}  // namespace mneme::node
