// Checks what the nodes of a cluster at rest say about it: to clients (CLUSTER SLOTS, MOVED and the like) and to
// operators (MNEME.MAP, MNEME.STATUS, INFO). The truth is the shard map as the meta group's log gives it.

#include "sim/store/model/words.h"
#include "sim/store/oracles/audit/audit.h"

namespace mneme::sim {

namespace {

// Each of these functions returns lines of a transcript, or a part of a pattern.

std::string name_for_clients(const shard::Node& node) {
  return fmt::format("{:016x}{:024x}", node.incarnation, node.id);
}

std::string operator_view(const shard::Map& map, NodeId self) {
  std::string nodes, shards, replicas, info;
  for (const auto& [id, node] : map.nodes())
    nodes +=
        fmt::format(R"({{"id":{},"address":"{}",..."state":"{}",...)", id, node.client_address, name_of(node.state));
  for (const auto& [group, shard] : map.shards()) {
    const shard::Report& report = shard.last_report;
    std::string members;
    for (const shard::Member& member : shard.configuration())
      members += fmt::format(R"({{"node":{},..."role":"{}"...)", member.replica.node, name_of(member.role));
    shards += fmt::format(R"({{"group":{},"slots":"{}","epoch":{},"replicas":[{}],"leader":{},"term":{},...)", group,
                          shard.slots.text(), shard.epoch(), members, report.leader, report.term);
    if (!member_on(shard.configuration(), self)) continue;
    replicas += fmt::format(R"({{"group":{},..."term":{},"leader":{},..."epoch":{},"slots":"{}",..."members":[{{...)",
                            group, report.term, report.leader, shard.epoch(), shard.slots.text());
    info +=
        fmt::format("group{}:role={},term={},...", group, report.leader == self ? "leader" : "follower", report.term);
  }
  return fmt::format(R"(
MNEME.MAP -> '{{"cluster":"{0:016x}","version":{1},"cluster_version":{9},"copies":{2},..."nodes":[{3}],"shards":[{4}]}}'
MNEME.STATUS -> '{{"node":{5},..."ready":true,"supported_version":...,"map_version":{1},..."groups":[{6}]}}'
INFO consensus -> '...cluster_id:{0:016x}\r\nnode_id:{5}\r\n...map_version:{1}\r\nshards:{7}\r\n...{8}'
)",
                     map.cluster(), map.version(), map.replication_factor(), nodes, shards, self, replicas,
                     map.shards().size() - 1, info, map.cluster_version());
}

std::string users_view(const shard::Map& map) {
  std::string pattern;
  for (const auto& user : map.users().all)
    for (const char c : fmt::format("...'user {} {}'", user->name, user->rules))
      (pattern += std::string_view("~%&").contains(c) ? "\\" : "") += c;
  return fmt::format("ACL LIST -> [{}...]\n", pattern);
}

// A node that does not lead a shard sends clients that have asked for the slots to the leader.
std::string redirections(const shard::Map& map, NodeId self) {
  std::string lines;
  for (const auto& [group, shard] : map.shards()) {
    const std::string key = key_in(shard.slots, "absent", 50);
    if (key.empty()) continue;
    const shard::Node& leader = *map.node(shard.last_report.leader);
    lines += fmt::format("GET {} -> {}\n", key,
                         leader.id == self ? "nil" : fmt::format("-MOVED {} {}", slot_of(key), leader.client_address));
  }
  return lines;
}

std::string client_view(const shard::Map& map, NodeId self, bool is_standalone) {
  if (is_standalone || (map.nodes().size() == 1 && map.shards().size() == 2))
    return "CLUSTER SLOTS -> -ERR This instance has cluster support disabled\n";
  std::string nodes;
  size_t known = 0;
  for (const auto& [id, node] : map.nodes()) {
    if (node.state == shard::NodeState::kRemoved) continue;
    ++known;
    nodes += name_for_clients(node) +
             (id == self ? fmt::format(" {}@... myself,master - 0 0 ... connected", node.client_address) : " ") +
             "...\\n";
  }
  const shard::Node& leader = *map.node(map.shard(map.owner_of(0))->last_report.leader);
  const env::Address address = env::parse_address(leader.client_address).value();
  return fmt::format(R"(
CLUSTER MYID -> '{0}'
until CLUSTER INFO -> 'cluster_state:ok\r\ncluster_slots_assigned:16384\r\ncluster_slots_ok:16384\r\n...known_nodes:{1}\r\n...'
CLUSTER NODES -> '{2}'
CLUSTER SHARDS -> [...['slots' [:0 :...] 'nodes' [['id' '{3}' 'port' :{4} 'ip' '{5}' ... 'master' ... 'online']...]
CLUSTER SLOTS -> [[:0 :... ['{5}' :{4} '{3}' []]...]
CLUSTER SLOTS -> [... :16383 [...]
{6})",
                     name_for_clients(*map.node(self)), known, nodes, name_for_clients(leader), address.port,
                     address.host, redirections(map, self));
}

// Only if all nodes serve.
std::string replication_view(const shard::Map& map) {
  const shard::Shard& first = *map.shard(map.owner_of(0));
  const env::Address master = env::parse_address(map.node(first.last_report.leader)->client_address).value();
  std::string replicas;
  for (const auto& [id, node] : map.nodes())
    if (node.state != shard::NodeState::kRemoved && id != first.last_report.leader)
      replicas += fmt::format("['name' '{}' ... 'flags' 'slave' ...]...", node.client_address);
  std::string lines = fmt::format(R"(
until SENTINEL GET-MASTER-ADDR-BY-NAME mymaster -> ['{0}' '{1}']
SENTINEL MASTERS -> [['name' 'mymaster' 'ip' '{0}' 'port' '{1}' ... 'flags' 'master' ...]]
until SENTINEL REPLICAS mymaster -> [{2}]
until SENTINEL CKQUORUM mymaster -> +OK ...
)",
                                  master.host, master.port, replicas);
  return lines + fmt::format("until WAIT {0} 100 -> :{0}\n", first.configuration().size() - 1);
}

struct ViewAudit : ClusterView {
  Result<void> run(KvPlayer& player) const {
    for (const uint32_t n : cluster_.serving()) TRY(player.repeat([&] { return ask(player, n, nodes_.id(n)); }));
    for (const uint32_t n : cluster_.serving()) TRY(compare_key_counts(player.env(), n));
    return {};
  }

  // Tools scan only the databases that INFO lists. INFO may still count keys that have expired, so it has no upper
  // bound. Whether the node answers at all is judged elsewhere.
  Result<void> compare_key_counts(Env& env, uint32_t n) const {
    constexpr std::string_view kField = "db0:keys=";
    const auto ask_node = [&](const Words& command) {
      return ask_once(env, nodes_.address(n), duration_of(KvOption::request_timeout), command).value_or("");
    };
    const std::string before = ask_node({"DBSIZE"});
    const std::string info = ask_node({"INFO", "keyspace"});
    if (!before.starts_with(':') || !info.starts_with('$') || ask_node({"DBSIZE"}) != before) return {};
    const size_t at = info.find(kField);
    const uint64_t counted = at == std::string::npos ? 0 : leading_number(info.substr(at + kField.size()));
    const uint64_t keys = leading_number(before.substr(1));
    return demand(counted >= keys, "INFO keyspace of n{} counts {} keys, but DBSIZE {}", n, counted, keys);
  }

  // Only a change of the cluster during the questions excuses a wrong answer.
  Result<void> ask(KvPlayer& player, uint32_t n, NodeId self) const {
    const uint64_t version = player.common_map();
    if (version == 0) return fail(ErrorCode::kUnavailable, "the nodes do not agree on the shard map");
    const auto members = std::ranges::count_if(
        map_.nodes(), [](const auto& node) { return node.second.state != shard::NodeState::kRemoved; });
    std::string lines = operator_view(map_, self) + users_view(map_);
    if (std::ssize(cluster_.serving()) == members) lines += replication_view(map_);
    const bool is_standalone = cluster_.config(n).appear.empty() && options_[KvOption::shards] == 1;
    auto played = player.play(transcript_of(lines + client_view(map_, self, is_standalone)), n);
    if (!played && player.common_map() != version) played.error().code = ErrorCode::kUnavailable;
    return error_of(played);
  }
};

}  // namespace

Result<void> audit_views(KvPlayer& player) { return ViewAudit{player}.run(player); }

}  // namespace mneme::sim
