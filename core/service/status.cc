#include "core/service/status.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/cluster/address.h"
#include "core/raft/text.h"
#include "core/service/json.h"
#include "core/service/observe/readings.h"
#include "core/service/reconciler.h"

namespace mneme::node {

namespace {

// Builds a JSON array.
class List {
 public:
  void add(std::string_view element) {
    if (text_.size() > 1) text_ += ',';
    text_ += element;
  }
  std::string text() const { return text_ + ']'; }

 private:
  std::string text_ = "[";
};

std::string_view role_of(const raft::Configuration& configuration, ReplicaId id) {
  auto in = [&](const std::vector<ReplicaId>& ids) { return std::binary_search(ids.begin(), ids.end(), id); };
  if (in(configuration.learners)) return shard::name_of(shard::Role::kLearner);
  if (!configuration.joint()) return shard::name_of(shard::Role::kVoter);
  return shard::name_of(!in(configuration.voters)    ? shard::Role::kOutgoing
                        : in(configuration.outgoing) ? shard::Role::kVoter
                                                     : shard::Role::kIncoming);
}

std::string founders(const Server& server) {
  List list;
  for (const Member& member : server.config.cluster) {
    const bool heard = member.id == server.identity.node || server.peers.connections.known_incarnation(member.id);
    list.add(fmt::format("{{\"node\":{},\"address\":{},\"heard\":{}}}", member.id.value,
                         json_string(env::to_string(member.address)), heard));
  }
  return list.text();
}

std::string members(const raft::Raft& raft) {
  List list;
  for (ReplicaId id : raft.memberships().now().members()) {
    std::string match;
    if (raft.status().role == raft::Role::kLeader) match = fmt::format(",\"match\":{}", raft.match_index(id).value);
    list.add(fmt::format("{{\"node\":{},\"replica\":{},\"role\":{}{}}}", id.node().value,
                         json_string(raft::text_of(id)), json_string(role_of(raft.memberships().now(), id)), match));
  }
  return list.text();
}

std::string group_json(const replica::Replica& replica) {
  const raft::Raft& raft = replica.raft();
  const kv::StateMachine& machine = replica.machine();
  std::string out = fmt::format(
      "{{\"group\":{},\"replica\":{},\"role\":{},\"term\":{},\"leader\":{},\"suspect\":{},\"handing_to\":{}",
      replica.group().value, json_string(raft::text_of(raft.status().id)),
      json_string(raft::name_of(raft.status().role)), raft.status().term.value, raft.status().leader.node().value,
      raft.status().suspect, raft.status().transfer.to.node().value);
  out +=
      fmt::format(",\"epoch\":{},\"slots\":{}", machine.shard().epoch.value, json_string(machine.shard().slots.text()));
  out += fmt::format(",\"log_first\":{},\"log_last\":{},\"persisted\":{},\"commit\":{},\"applied\":{}",
                     raft.log().first().value, raft.log().last().value, raft.log().persisted().value,
                     raft.status().commit.value, machine.applied().value);
  if (machine.table().restore_mark.is_open) out += ",\"restoring\":true";
  return out + fmt::format(",\"checkpoint\":{},\"bytes\":{},\"members\":{}}}", replica.checkpointer().index().value,
                           machine.bytes_used(), members(raft));
}

std::string node_list(const std::vector<NodeId>& nodes) {
  List list;
  for (const NodeId node : nodes) list.add(std::to_string(node.value));
  return list.text();
}

std::string sick_list(const Server& server) {
  List list;
  for (const auto& [state, holds] : sick_states(server))
    if (holds) list.add(json_string(state));
  return list.text();
}

std::string digest_mismatches(const Server& server) {
  List list;
  for (const auto& [group, mismatch] : server.digest_watch.mismatches())
    list.add(fmt::format(R"({{"group":{},"index":{},"odd":{},"has_majority":{}}})", group.value, mismatch.index.value,
                         node_list(mismatch.odd), mismatch.has_majority));
  return list.text();
}

std::string node_json(const Server& server, const shard::Node& node) {
  std::string silent;
  if (node.state != shard::NodeState::kRemoved) {
    const bool self = node.id == server.identity.node;
    const Duration silence = self ? Duration(0) : server.peers.liveness.silent_for(node.id);
    silent = fmt::format(",\"silent_ms\":{},\"alive\":{}", silence / 1ms, silence < server.config.election_timeout);
  }
  return fmt::format("{{\"id\":{},\"address\":{},\"rack\":{},\"state\":{},\"incarnation\":\"{:016x}\"{}}}",
                     node.id.value, json_string(node.client_address), json_string(node.rack),
                     json_string(shard::name_of(node.state)), node.incarnation.value, silent);
}

std::string operation_json(const shard::Operation& operation) {
  std::string child;
  if (operation.child) child = fmt::format(",\"child\":{}", operation.child.value);
  return fmt::format("{{\"id\":{},\"action\":{},\"step\":{},\"outcome\":{}{}}}", operation.id.value,
                     json_string(shard::text_of(operation.action)), json_string(shard::name_of(operation.step)),
                     json_string(shard::name_of(operation.outcome)), child);
}

std::string shard_json(const shard::Shard& shard) {
  List replicas;
  for (const shard::Member& member : shard.configuration())
    replicas.add(fmt::format("{{\"node\":{},\"generation\":{},\"role\":{}}}", member.replica.node.value,
                             member.replica.generation, json_string(shard::name_of(member.role))));
  std::string operation;
  if (shard.operation) operation = ",\"operation\":" + operation_json(*shard.operation);
  return fmt::format(
      "{{\"group\":{},\"slots\":{},\"epoch\":{},\"replicas\":{},\"leader\":{},\"term\":{},\"bytes\":{},"
      "\"writes_per_second\":{}{}}}",
      shard.group().value, json_string(shard.slots.text()), shard.epoch().value, replicas.text(),
      shard.last_report.leader.value, shard.last_report.term.value, shard.last_report.bytes,
      shard.last_report.writes_per_second, operation);
}

}  // namespace

std::string status_json(const Server& server) {
  const Identity& identity = server.identity;
  std::string out =
      fmt::format("{{\"node\":{},\"address\":{},\"cluster\":\"{:016x}\",\"incarnation\":\"{:016x}\",\"ready\":{}",
                  identity.node.value, json_string(configured_address(server.config, identity.node)),
                  identity.cluster.value, identity.incarnation.value, server.ready);
  out += fmt::format(",\"supported_version\":{}", server.config.cluster_version);
  if (!server.ready) return out + ",\"map_version\":0,\"founders\":" + founders(server) + "}";
  const DiskHealth disk = disk_health(server);
  out += fmt::format(",\"disk_full\":{},\"disk_slow\":{},\"slow_sync_ms\":{},\"disk_free_bytes\":{}", disk.is_full,
                     disk.slow_sync > 0s, disk.slow_sync / 1ms,
                     disk.free_bytes ? std::to_string(*disk.free_bytes) : "null");
  out += fmt::format(R"(,"sick":{},"cut_off":{},"digest_mismatches":{})", sick_list(server),
                     node_list(server.peers.sickness.cut_off()), digest_mismatches(server));
  List groups;
  for (const auto& [group, replica] : server.replicas.all()) groups.add(group_json(*replica));
  return out + fmt::format(",\"map_version\":{},\"full\":{},\"older_copy\":{},\"groups\":{}}}", server.map.version(),
                           (memory_flags(server) & kMemoryFull) != 0, server.peers.rollback_watch.rolled_back(),
                           groups.text());
}

std::string map_json(const Server& server) {
  const auto map = server.map.shared();
  List nodes, shards;
  for (const auto& [id, node] : map->nodes()) nodes.add(node_json(server, node));
  for (const auto& [group, shard] : map->shards()) shards.add(shard_json(shard));
  return fmt::format(
      "{{\"cluster\":\"{:016x}\",\"version\":{},\"cluster_version\":{},\"copies\":{},\"wanted_copies\":{},\"balance\":{"
      "},"
      "\"nodes\":{},\"shards\":{}}}",
      map->cluster().value, map->version(), map->cluster_version(), map->replication_factor(), map->wanted_replicas(),
      server.config.balance, nodes.text(), shards.text());
}

}  // namespace mneme::node
