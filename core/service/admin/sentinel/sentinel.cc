#include "core/service/admin/sentinel/sentinel.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/protocol/reply.h"
#include "core/service/admin/commands.h"

namespace mneme::node {

namespace sentinel {

using kv::Args;
using namespace protocol;

namespace {

constexpr std::string_view kSwitchChannel = "+switch-master";

bool is_listed(const shard::Node& node) {
  return node.state != shard::NodeState::kRemoved && endpoint_of(node.client_address);
}

// A broken connection shows the end of a process long before its silence does.
bool is_reachable(const Server& server, NodeId node) {
  if (node == server.local.identity.node || !server.local.peers.liveness.is_neighbour(node)) return true;
  return server.local.peers.liveness.is_heard(node) &&
         std::ranges::any_of(server.local.peers.connections.links(),
                             [&](const auto& link) { return link->node == node && link->connected; });
}

// Returns the leader of the shard with slot 0, or null if this node cannot reach one.
const shard::Node* first_leader(const Server& server) {
  const shard::Map& map = server.local.map.map();
  const replica::Replica* here = server.local.replicas.find(map.owner_of(0));
  const shard::Shard* shard = map.shard(map.owner_of(0));
  const NodeId id = here != nullptr    ? here->raft().status().leader.node()
                    : shard != nullptr ? shard->last_report.leader
                                       : NodeId();
  const shard::Node* leader = id ? map.node(id) : nullptr;
  return leader != nullptr && is_listed(*leader) && is_reachable(server, id) ? leader : nullptr;
}

// Returns that leader, or else this node. Returns null if that would be this node and it has no address for clients.
const shard::Node* current_master(const Server& server) {
  if (const shard::Node* leader = first_leader(server)) return leader;
  const shard::Node* self = server.local.map.map().node(server.local.identity.node);
  return self != nullptr && is_listed(*self) ? self : nullptr;
}

// Returns nullopt if this node is the master.
std::optional<Endpoint> other_master(const Server& server) {
  const shard::Node* leader = server.local.ready ? first_leader(server) : nullptr;
  if (leader == nullptr || leader->id == server.local.identity.node) return std::nullopt;
  return endpoint_of(leader->client_address);
}

std::vector<const shard::Node*> nodes_but(const Server& server, NodeId left_out) {
  std::vector<const shard::Node*> nodes;
  for (const auto& [id, node] : server.local.map.map().nodes())
    if (id != left_out && is_listed(node)) nodes.push_back(&node);
  return nodes;
}

// Sentinel's replies have only strings.
using Description = std::vector<std::pair<std::string_view, std::string>>;

Description describe(const Server& server, const shard::Node& node, std::string name, std::string_view role) {
  const Endpoint endpoint = endpoint_of(node.client_address).value_or(Endpoint());
  return {{"name", std::move(name)},
          {"ip", std::string(endpoint.host)},
          {"port", std::to_string(endpoint.port)},
          {"runid", cluster_node_id(node.id, node.incarnation)},
          {"flags", fmt::format("{}{}", role, is_reachable(server, node.id) ? "" : ",s_down,disconnected")}};
}

void put_description(std::string& out, Description description, const Description& more) {
  description.insert(description.end(), more.begin(), more.end());
  put_map(out, description.size());
  for (const auto& [field, value] : description) {
    put_bulk(out, field);
    put_bulk(out, value);
  }
}

void put_master(const Server& server, const shard::Node& master, std::string& out) {
  const size_t others = nodes_but(server, master.id).size();
  put_description(out, describe(server, master, server.local.config.master_name, "master"),
                  {{"role-reported", "master"},
                   {"num-slaves", std::to_string(others)},
                   {"num-other-sentinels", std::to_string(others)},
                   {"quorum", std::to_string((others + 1) / 2 + 1)}});
}

void put_masters(const Server& server, const shard::Node& master, std::string& out) {
  put_array(out, 1);
  put_master(server, master, out);
}

void put_address(const Server& /*server*/, const shard::Node& master, std::string& out) {
  const Endpoint endpoint = endpoint_of(master.client_address).value_or(Endpoint());
  put_array(out, 2);
  put_bulk(out, endpoint.host);
  put_bulk(out, std::to_string(endpoint.port));
}

void put_replicas(const Server& server, const shard::Node& master, std::string& out) {
  const Endpoint of_master = endpoint_of(master.client_address).value_or(Endpoint());
  const auto replicas = nodes_but(server, master.id);
  put_array(out, replicas.size());
  for (const shard::Node* node : replicas)
    put_description(out, describe(server, *node, node->client_address, "slave"),
                    {{"role-reported", "slave"},
                     {"master-link-status", is_reachable(server, node->id) ? "ok" : "err"},
                     {"master-host", std::string(of_master.host)},
                     {"master-port", std::to_string(of_master.port)}});
}

void put_sentinels(const Server& server, const shard::Node& /*master*/, std::string& out) {
  const auto others = nodes_but(server, server.local.identity.node);
  put_array(out, others.size());
  for (const shard::Node* node : others)
    put_description(out, describe(server, *node, cluster_node_id(node->id, node->incarnation), "sentinel"), {});
}

void put_sentinel_ports(const Server& server, const shard::Node& /*master*/, std::string& out) {
  std::vector<shard::Node> others;
  for (const shard::Node* node : nodes_but(server, server.local.identity.node))
    if (const auto port = server.sentinel_ports.find(node->id);
        port != server.sentinel_ports.end() && endpoint_of(port->second))
      others.emplace_back(*node).client_address = port->second;
  put_array(out, others.size());
  for (const shard::Node& node : others)
    put_description(out, describe(server, node, cluster_node_id(node.id, node.incarnation), "sentinel"), {});
}

void put_quorum(const Server& server, const shard::Node& /*master*/, std::string& out) {
  const auto all = nodes_but(server, {});
  const auto usable =
      std::ranges::count_if(all, [&](const shard::Node* node) { return is_reachable(server, node->id); });
  if (2 * usable > std::ssize(all))
    return put_simple(out,
                      fmt::format("OK {} usable Sentinels. Quorum and failover authorization can be reached", usable));
  put_error(out,
            fmt::format("NOQUORUM {} usable Sentinels. Not enough available Sentinels to reach the majority", usable));
}

// For a sub-command whose argument, if it has one, is the master's name.
template <void (*put)(const Server&, const shard::Node&, std::string&)>
void about_master(Server& server, Client& /*client*/, Args args, std::string& out) {
  if (args.size() > 2 && args[2] != server.local.config.master_name)
    return put_error(
        out, fmt::format("ERR No such master with that name; --master-name is {}", server.local.config.master_name));
  if (!server.local.ready) return put_error(out, kStarting);  // clients then ask the next node
  const shard::Node* master = current_master(server);
  if (master != nullptr)
    put(server, *master, out);
  else
    put_error(out, "ERR this node has no address for clients; give it --advertise");
}

// go-redis asks all nodes at once, and stays with the first that answers. If that one dies as the master, the client
// dials it for three seconds before it asks another. So the master answers last.
void get_master_address(Server& server, Client& client, Args args, std::string& out) {
  constexpr Duration kLeadOfOthers = 25ms;
  const shard::Node* leader = first_leader(server);
  if (leader != nullptr && leader->id == server.local.identity.node && !nodes_but(server, leader->id).empty())
    server.local.env.clock.sleep_for(server.local.env.scheduler, kLeadOfOthers);
  if (args[2] == server.local.config.master_name)
    about_master<put_address>(server, client, args, out);
  else
    put_null_array(out);
}

void list_sentinels(Server& server, Client& client, Args args, std::string& out) {
  if (client.is_on_sentinel_port)
    about_master<put_sentinel_ports>(server, client, args, out);
  else
    about_master<put_sentinels>(server, client, args, out);
}

void get_own_id(Server& server, Client& /*client*/, Args /*args*/, std::string& out) {
  put_bulk(out, cluster_node_id(server.local.identity.node, server.local.identity.incarnation));
}

// Skips subscribers of patterns: an application that listens to * expects only its own messages.
void publish_switch(Server& server, std::string_view from, std::string_view to) {
  const Subscriptions::ByName& channels = server.notify.channels.subscriptions.of(Topic::kChannel);
  const auto listeners = channels.find(kSwitchChannel);
  if (listeners == channels.end()) return;
  const Endpoint before = endpoint_of(from).value_or(Endpoint());
  const Endpoint after = endpoint_of(to).value_or(Endpoint());
  std::string message;
  put_push(message, 3);
  put_bulk(message, "message");
  put_bulk(message, kSwitchChannel);
  put_bulk(message, fmt::format("{} {} {} {} {}", server.local.config.master_name, before.host, before.port, after.host,
                                after.port));
  for (const auto& [id, subscriber] : listeners->second) subscriber->push(message);
}

}  // namespace

}  // namespace sentinel

std::optional<Endpoint> master_in_info(const Server& server) {
  return server.local.config.sentinel.host.empty() ? std::nullopt : sentinel::other_master(server);
}

// All offsets are 0, as in INFO, and a master lists no replicas.
void put_role(const Server& server, const Client& client, std::string& out) {
  using namespace protocol;
  if (client.is_on_sentinel_port) {
    put_array(out, 2);
    put_bulk(out, "sentinel");
    put_array(out, 1);
    put_bulk(out, server.local.config.master_name);
  } else if (const std::optional<Endpoint> master = sentinel::other_master(server)) {
    put_array(out, 5);
    put_bulk(out, "slave");
    put_bulk(out, master->host);
    put_integer(out, master->port);
    put_bulk(out, "connected");
    put_integer(out, 0);
  } else {
    put_array(out, 3);
    put_bulk(out, "master");
    put_integer(out, 0);
    put_array(out, 0);
  }
}

std::string master_summary(const Server& server) {
  const shard::Node* master = server.local.ready ? sentinel::current_master(server) : nullptr;
  if (master == nullptr) return {};
  const size_t others = sentinel::nodes_but(server, master->id).size();
  return fmt::format("name={},status=ok,address={},slaves={},sentinels={}", server.local.config.master_name,
                     master->client_address, others, others + 1);
}

void announce_masters(Server& server) {
  constexpr Duration kLongestWait = 1h;
  for (std::string announced;;) {
    const shard::Node* leader = sentinel::first_leader(server);
    if (leader != nullptr && leader->client_address != announced) {
      if (!announced.empty()) sentinel::publish_switch(server, announced, leader->client_address);
      announced = leader->client_address;
    }
    // No event announces a new connection to the leader, so poll while no leader is reachable.
    const Duration wait = leader != nullptr ? kLongestWait : server.local.config.heartbeat_interval;
    server.local.replicas.wait_for_change(server.local.env.clock.timers(), server.local.env.clock.now() + wait);
  }
}

std::span<const kv::CommandSpec> sentinel_commands() {
  using namespace sentinel;
  constexpr kv::CommandFlags kAsks = kv::kAnywhere | kv::kNoScript;
  // clang-format off
  static constexpr kv::CommandSpec kRows[] = {
    {"sentinel", -2, kv::kLocal | kv::kContainer, 0, 0, 0, "connection", "2.8.4", "Commands by which clients of Sentinel find a node"},
    {"sentinel|ckquorum", 3, kAsks, 0, 0, 0, "connection", "2.8.4", "Tells whether this node reaches most nodes", about_master<put_quorum>},
    {"sentinel|get-master-addr-by-name", 3, kAsks, 0, 0, 0, "connection", "2.8.4", "Returns the address of a node that serves", get_master_address},
    {"sentinel|master", 3, kAsks, 0, 0, 0, "connection", "2.8.4", "Describes that node", about_master<put_master>},
    {"sentinel|masters", 2, kAsks, 0, 0, 0, "connection", "2.8.4", "Describes that node in a list", about_master<put_masters>},
    {"sentinel|myid", 2, kAsks, 0, 0, 0, "connection", "6.2.0", "Returns this node's id", get_own_id},
    {"sentinel|replicas", 3, kAsks, 0, 0, 0, "connection", "5.0.0", "Describes the other nodes", about_master<put_replicas>},
    {"sentinel|sentinels", 3, kAsks, 0, 0, 0, "connection", "2.8.4", "Describes all nodes but this one", list_sentinels},
    {"sentinel|slaves", 3, kAsks, 0, 0, 0, "connection", "2.8.0", "Describes the other nodes", about_master<put_replicas>},
  };
  // clang-format on
  return kRows;
}

}  // namespace mneme::node
