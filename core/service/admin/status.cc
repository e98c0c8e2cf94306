#include "core/service/admin/status.h"

#include <fmt/format.h>

#include <algorithm>
#include <nlohmann/json.hpp>

#include "core/cluster/address.h"
#include "core/control/reconciler.h"
#include "core/kv/table/table.h"
#include "core/raft/text.h"
#include "core/search/table_indexes.h"
#include "core/service/admin/commands.h"
#include "core/service/admin/observe/readings.h"
#include "core/service/clients/open_import.h"
#include "core/service/clients/write_admission.h"

namespace mneme::node {

namespace {

using Json = nlohmann::ordered_json;

struct JsonMember {
  const char* name;
  mutable Json value;  // so that it can be moved out of an initializer_list
};

// An ordered_json copies all its values whenever it grows. So this reserves room, also for a few optional members.
Json json_object(std::initializer_list<JsonMember> members) {
  constexpr size_t kOptionalMembers = 4;
  Json::object_t object;
  object.reserve(members.size() + kOptionalMembers);
  for (const JsonMember& member : members) object.emplace_back(member.name, std::move(member.value));
  return object;
}

// For text from outside, which need not be UTF-8: each byte becomes the character with that number, as in Latin-1.
Json json_bytes(std::string_view bytes) {
  std::string utf8;
  for (const unsigned char byte : bytes) {
    if (byte < 0x80)
      utf8 += static_cast<char>(byte);
    else
      utf8 += {static_cast<char>(0xc0 | byte >> 6), static_cast<char>(0x80 | (byte & 0x3f))};
  }
  return utf8;
}

Json json_hex(uint64_t number) { return fmt::format("{:016x}", number); }

std::string json_text(const Json& value) {
  return value.dump(-1, ' ', /*ensure_ascii=*/true, Json::error_handler_t::replace);
}

std::string_view role_of(const raft::Configuration& configuration, ReplicaId id) {
  auto in = [&](const std::vector<ReplicaId>& ids) { return std::binary_search(ids.begin(), ids.end(), id); };
  if (in(configuration.learners)) return shard::name_of(shard::Role::kLearner);
  if (!configuration.joint()) return shard::name_of(shard::Role::kVoter);
  return shard::name_of(!in(configuration.voters)    ? shard::Role::kOutgoing
                        : in(configuration.outgoing) ? shard::Role::kVoter
                                                     : shard::Role::kIncoming);
}

Json founders(const Server& server) {
  Json list = Json::array();
  for (const Member& member : server.local.config.cluster) {
    const bool heard =
        member.id == server.local.identity.node || server.local.peers.connections.known_incarnation(member.id);
    list.push_back(json_object(
        {{"node", member.id.value}, {"address", json_bytes(env::to_string(member.address))}, {"heard", heard}}));
  }
  return list;
}

Json transfer_json(const replica::Repair& repair, bool is_stalled, Instant now) {
  const std::optional<Duration> left = repair.time_left(now);
  return json_object({{"sent_bytes", repair.sent_bytes()},
                      {"remaining_bytes", repair.remaining_bytes()},
                      {"seconds_left", left ? Json(*left / 1s) : Json()},
                      {"is_stalled", is_stalled}});
}

Json members(const replica::Replica& replica, Instant now) {
  const raft::Raft& raft = replica.raft();
  const replica::Followers& followers = replica.followers();
  Json list = Json::array();
  for (ReplicaId id : raft.memberships().now().members()) {
    list.push_back(json_object(
        {{"node", id.node().value}, {"replica", raft::text_of(id)}, {"role", role_of(raft.memberships().now(), id)}}));
    if (raft.status().role != raft::Role::kLeader) continue;
    list.back()["match"] = raft.match_index(id).value;
    if (followers.is_behind(id)) list.back()["is_behind"] = true;
    if (const replica::Repair* repair = followers.repair_of(id))
      list.back()["transfer"] = transfer_json(*repair, followers.is_stalled(id), now);
  }
  return list;
}

// The first of those that cannot answer.
Json unready_indexes(const search::TableIndexes& indexes, uint64_t keys, const search::IndexHost& host) {
  constexpr size_t kMaxListed = 16;  // the status of a node must fit into a message, also with many shards
  Json list = Json::array();
  for (const auto& [name, slot] : indexes.slots()) {
    const std::shared_ptr<search::FedIndex> index = slot.index();
    if ((index && index->share.is_ready()) || slot.claim->layout != host.room->live_layout) continue;
    Json one = json_object({{"name", json_bytes(name)},
                            {"is_too_large", slot.claim->lacks_room()},
                            {"read_keys", index ? index->built_keys() : 0},
                            {"keys", keys}});
    if (slot.claim->lacks_room() && slot.claim->shortage->key)
      one["large_key"] = json_bytes(slot.claim->shortage->key->substr(0, limits::kMaxReasonBytes));
    const std::optional<search::BuildGuard::Pause> pause = host.guard.pause_of(name);
    if (pause) one["deaths"] = pause->deaths;
    // Those that need an operator come first.
    list.insert(pause || slot.claim->lacks_room() ? list.begin() : list.end(), std::move(one));
    if (list.size() > kMaxListed) list.erase(kMaxListed);
  }
  return list;
}

Json group_json(const replica::Replica& replica, const search::IndexHost& index_host, Instant now) {
  const raft::Raft& raft = replica.raft();
  const kv::StateMachine& machine = replica.machine();
  Json out = json_object({{"group", replica.group().value},
                          {"replica", raft::text_of(raft.status().id)},
                          {"role", raft::name_of(raft.status().role)},
                          {"term", raft.status().term.value},
                          {"leader", raft.status().leader.node().value},
                          {"suspect", raft.status().suspect},
                          {"handing_to", raft.status().transfer.to.node().value},
                          {"epoch", machine.shard().epoch.value},
                          {"slots", machine.shard().slots.text()},
                          {"log_first", raft.log().first().value},
                          {"log_last", raft.log().last().value},
                          {"persisted", raft.log().persisted().value},
                          {"commit", raft.status().commit.value},
                          {"applied", machine.applied().value}});
  if (machine.table().restore_mark.is_open) out["restoring"] = true;
  if (machine.table().restore_mark.is_loading) out["loading"] = true;
  if (const kv::Lock* oldest = machine.store().commits.locks.oldest())
    out["locks"] = json_object({{"keys", machine.store().commits.locks.count()},
                                {"oldest_ms", oldest_lock_ms(replica, now)},
                                {"home", oldest->transaction.primary.value}});
  if (const search::TableIndexes* indexes = search::TableIndexes::of(machine.table()))
    out["unready_indexes"] = unready_indexes(*indexes, machine.table().totals().keys, index_host);
  out["checkpoint"] = replica.checkpointer().index().value;
  out["bytes"] = machine.bytes_used();
  out["members"] = members(replica, now);
  return out;
}

Json node_list(const std::vector<NodeId>& nodes) {
  Json list = Json::array();
  for (const NodeId node : nodes) list.push_back(node.value);
  return list;
}

Json sick_list(const Server& server) {
  Json list = Json::array();
  for (const auto& [state, holds] : sick_states(server.clients))
    if (holds) list.push_back(state);
  return list;
}

Json digest_mismatches(const Server& server) {
  Json list = Json::array();
  for (const auto& [group, mismatch] : server.monitoring.digest_watch.mismatches())
    list.push_back(json_object({{"group", group.value},
                                {"index", mismatch.index.value},
                                {"odd", node_list(mismatch.odd)},
                                {"has_majority", mismatch.has_majority},
                                {"may_repair", server.monitoring.digest_watch.may_repair(group)}}));
  return list;
}

Json set_aside_folders(const Server& server) {
  Json list = Json::array();
  for (const auto& [number, folder] : server.monitoring.set_aside.folders())
    list.push_back(json_object({{"group", folder.group.value},
                                {"index", folder.index.value},
                                {"bytes", folder.bytes},
                                {"path", folder.path}}));
  return list;
}

uint64_t transactions_and_scripts(const CommandStats& stats) {
  uint64_t calls = 0;
  for (const auto& [name, counts] : stats.all())
    if (const kv::CommandSpec* spec = commands().find(name);
        spec != nullptr && (spec->is(kv::kScript) || spec->traits.transaction == kv::TransactionEffect::kExecutes))
      calls += counts->durations.count();
  return calls;
}

Json loans_json(const Coordinator::Counts& counts) {
  Json prefixes = Json::array();
  for (const auto& [prefix, loans] : counts.crossings.all())
    prefixes.push_back(json_object({{"prefix", json_bytes(prefix)}, {"loans", loans}}));
  return json_object({{"committed", counts.committed},
                      {"waits", counts.waits + counts.restarts},
                      {"refused", counts.refused},
                      {"commits", counts.commits},
                      {"fetched_bytes", counts.fetched_bytes},
                      {"prefixes", std::move(prefixes)}});
}

Json node_json(const Server& server, const shard::Node& node) {
  Json out = json_object({{"id", node.id.value},
                          {"address", json_bytes(node.client_address)},
                          {"rack", json_bytes(node.rack)},
                          {"state", shard::name_of(node.state)},
                          {"incarnation", json_hex(node.incarnation.value)}});
  if (node.state != shard::NodeState::kRemoved) {
    const bool self = node.id == server.local.identity.node;
    const Duration silence = self ? Duration(0) : server.local.peers.liveness.silent_for(node.id);
    out["silent_ms"] = silence / 1ms;
    out["alive"] = silence < server.local.config.election_timeout;
  }
  return out;
}

Json operation_json(const shard::Operation& operation) {
  Json out = json_object({{"id", operation.id.value},
                          {"action", shard::text_of(operation.action)},
                          {"step", shard::name_of(operation.step)},
                          {"outcome", shard::name_of(operation.outcome)}});
  if (operation.child) out["child"] = operation.child.value;
  return out;
}

Json shard_json(const shard::Shard& shard) {
  Json replicas = Json::array();
  for (const shard::Member& member : shard.configuration())
    replicas.push_back(json_object({{"node", member.replica.node.value},
                                    {"generation", member.replica.generation},
                                    {"role", shard::name_of(member.role)}}));
  Json out = json_object({{"group", shard.group().value},
                          {"slots", shard.slots.text()},
                          {"epoch", shard.epoch().value},
                          {"replicas", std::move(replicas)},
                          {"leader", shard.last_report.leader.value},
                          {"term", shard.last_report.term.value},
                          {"bytes", shard.last_report.bytes},
                          {"writes_per_second", shard.last_report.writes_per_second}});
  if (shard.operation) out["operation"] = operation_json(*shard.operation);
  return out;
}

// How this node departs from the cluster's password; empty: it does not.
std::string_view password_state(const Server& server) {
  const shard::Map& map = server.local.map.map();
  if (server.local.config.unlock_default) return "unlocked";
  if (server.local.config.password.empty() || !map.cluster()) return {};
  if (!map.settings().has_passwords) return "own";
  return server.clients.access.users.ignores_own_password() ? "ignored" : "";
}

Json own_status(const Server& server) {
  const Identity& identity = server.local.identity;
  Json out = json_object({{"node", identity.node.value},
                          {"address", json_bytes(configured_address(server.local.config, identity.node))},
                          {"cluster", json_hex(identity.cluster.value)},
                          {"incarnation", json_hex(identity.incarnation.value)},
                          {"ready", server.local.ready},
                          {"supported_version", server.local.config.cluster_version}});
  if (!server.local.ready) {
    out["map_version"] = 0;
    out["founders"] = founders(server);
    return out;
  }
  const DiskHealth disk = disk_health(server.clients);
  out["disk_full"] = disk.is_full;
  out["disk_slow"] = disk.slow_sync > 0s;
  out["slow_sync_ms"] = disk.slow_sync / 1ms;
  out["disk_free_bytes"] = disk.free_bytes ? Json(*disk.free_bytes) : Json();
  out["sick"] = sick_list(server);
  out["cut_off"] = node_list(server.local.peers.sickness.cut_off());
  out["digest_mismatches"] = digest_mismatches(server);
  out["set_aside"] = set_aside_folders(server);
  out["map_version"] = server.local.map.version();
  out["full"] = (memory_flags(server.clients) & kMemoryFull) != 0;
  if (server.clients.data_bound.refuses_writes()) out["above_max_data"] = true;
  out["older_copy"] = server.local.peers.rollback_watch.rolled_back();
  if (const std::string_view state = password_state(server); !state.empty()) out["password"] = state;
  out["loans"] = loans_json(server.router.coordinator().counts);
  out["commands"] = server.clients.stats.commands;
  out["transactions_and_scripts"] = transactions_and_scripts(server.clients.stats.by_command);
  const replica::LimitLog& limits = server.local.storage.announcer.limits;
  if (const uint64_t count = limits.count(server.local.env.clock.now()))
    out["over_limit"] = json_object({{"count", count}, {"error", json_bytes(limits.last_error())}});
  const search::IndexHost& index_host = server.upkeep.indexing.host();
  if (const size_t bytes = index_host.room->bytes() - index_host.room->garbage_bytes(); bytes > 0)
    out["indexes"] = json_object({{"bytes", bytes}, {"limit_bytes", index_host.room->limit}});
  Json& groups = out["groups"] = Json::array();
  for (const auto& [group, replica] : server.local.replicas.all())
    groups.push_back(group_json(*replica, index_host, server.local.env.clock.now()));
  return out;
}

// How many commands have taken under 125 us, from there to 250 us, and so on. The page compares two such lists.
Json latency_counts(const CommandStats& stats) {
  std::array<uint64_t, 20> counts{};
  for (const auto& [name, command] : stats.all()) {
    Duration from = 0s;
    for (uint64_t& count : counts) {
      const Duration to = std::max<Duration>(2 * from, 125us);
      count += command->durations.count_between(std::exchange(from, to), to);
    }
  }
  return counts;
}

Json own_vitals(const Server& server) {
  const Instant now = server.local.env.clock.now();
  const auto not_ready_reason = server.monitoring.health.not_ready_reason();
  return json_object(
      {{"release", MNEME_VERSION},
       {"uptime_s", (now - server.monitoring.started) / 1s},
       {"clients", server.clients.table.size()},
       {"commands_per_second", server.clients.stats.command_rate.per_second(now)},
       {"latency_counts", latency_counts(server.clients.stats.by_command)},
       {"time_ms", server.local.env.clock.wall().ms},
       {"memory_bytes", server.clients.memory.bytes()},
       {"memory_limit_bytes", server.clients.memory.limit()},
       {"disk_bytes", server.local.storage.activity.wal_bytes() + server.local.storage.files.counts().bytes},
       {"obstacle", not_ready_reason ? json_bytes(*not_ready_reason) : Json()}});
}

}  // namespace

std::string status_json(const Server& server) { return json_text(own_status(server)); }

std::string report_json(const Server& server) {
  Json status = own_status(server);
  if (json_text(status).size() > Census::kMaxStatusBytes) status = nullptr;
  return json_text(json_object(
      {{"node", server.local.identity.node.value}, {"status", std::move(status)}, {"vitals", own_vitals(server)}}));
}

std::string map_json(const Server& server) {
  const auto map = server.local.map.shared();
  Json nodes = Json::array(), shards = Json::array();
  for (const auto& [id, node] : map->nodes()) nodes.push_back(node_json(server, node));
  for (const auto& [group, shard] : map->shards()) shards.push_back(shard_json(shard));
  return json_text(json_object({{"cluster", json_hex(map->cluster().value)},
                                {"version", map->version()},
                                {"cluster_version", map->cluster_version()},
                                {"copies", map->replication_factor()},
                                {"wanted_copies", map->wanted_replicas()},
                                {"eventual_copies", map->eventual_replicas()},
                                {"import_is_open", open_import(*map) != 0},
                                {"balance", server.local.config.balance},
                                {"last_backup_ms", map->last_backup_ms()},
                                {"together", json_bytes(map->slot_rules().text())},
                                {"staged_shards", map->staged_shards().size()},
                                {"nodes", std::move(nodes)},
                                {"shards", std::move(shards)}}));
}

Census::Findings take_census(Server& server) {
  // Describe this node before waiting for the peers, so that all log indexes are from nearly the same moment.
  Census::Findings findings{.status = status_json(server), .reports = {report_json(server)}};
  if (server.local.ready) {
    findings.map = map_json(server);
    findings.obstacles = server.reconciler.plan().obstacles;
    findings.asked_peers = true;
  }
  if (findings.asked_peers)
    for (std::string& answer : server.local.peers.broadcast.ask({&Census::kRequestTag, 1}))
      findings.reports.push_back(std::move(answer));
  return findings;
}

}  // namespace mneme::node
