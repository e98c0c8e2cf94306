// Compares what a node shows to cluster clients with its own shard map and with the nodes that it considers alive:
// CLUSTER SLOTS, SHARDS, NODES and INFO, and the targets of MOVED. The comparison holds at any moment, so it also
// judges dead leaders, joining nodes and joint configurations, which a healed cluster does not have.
#include <fmt/ranges.h>

#include "sim/store/clients/transcript.h"
#include "sim/store/oracles/audit/monitor.h"

namespace mneme::sim {

namespace {

// The expected replies, as a transcript writes them.
class SlotViews {
 public:
  explicit SlotViews(const node::Topology& topology) : topology_(topology), map_(topology.map) {
    std::map<uint16_t, Served> by_begin;
    for (const auto& [group, shard] : map_.shards())
      for (const shard::SlotRange range : shard.slots.ranges())
        by_begin[range.begin] = {range.begin, range.end - 1, servers_of(shard)};
    for (const auto& [begin, range] : by_begin) {
      if (ranges_.empty() || ranges_.back().nodes != range.nodes) ranges_.push_back(range);
      ranges_.back().last = range.last;
    }
    std::erase_if(ranges_, [](const Served& range) { return range.nodes.empty(); });
    for (const auto& [id, node] : map_.nodes())
      if (node.state != shard::NodeState::kRemoved) members_.push_back(id);
  }

  std::string slots() const {
    std::vector<std::string> all;
    for (const Served& range : ranges_) {
      std::string nodes;
      for (const NodeId id : range.nodes)
        nodes += fmt::format(" ['{}' :{} '{}' {{}}]", address(id).host, address(id).port, name(id));
      all.push_back(fmt::format("[:{} :{}{}]", range.first, range.last, nodes));
    }
    return fmt::format("[{}]", fmt::join(all, " "));
  }

  std::string shards() const {
    std::map<std::vector<NodeId>, std::vector<std::string>> slots_of;
    for (const Served& range : ranges_)
      slots_of[range.nodes].push_back(fmt::format(":{} :{}", range.first, range.last));
    for (const NodeId id : members_) {
      auto names_node = [&](const Served& range) { return std::ranges::count(range.nodes, id) > 0; };
      if (!is_joining(id) && std::ranges::none_of(ranges_, names_node)) slots_of[{id}];
    }
    std::vector<std::string> all;
    for (const auto& [ids, bounds] : slots_of) {
      std::string nodes;
      for (const NodeId id : ids)
        nodes += fmt::format(
            " {{'id' '{0}' 'port' :{1} 'ip' '{2}' 'endpoint' '{2}' 'role' '{3}' 'replication-offset' :0 'health' "
            "'{4}'}}",
            name(id), address(id).port, address(id).host, nodes.empty() ? "master" : "replica",
            lives(id) ? "online" : "fail");
      all.push_back(fmt::format("{{'slots' [{}] 'nodes' [{}]}}", fmt::join(bounds, " "), nodes.substr(1)));
    }
    return fmt::format("[{}]", fmt::join(all, " "));
  }

  std::string nodes() const {
    std::string text;
    for (const NodeId id : members_) {
      text +=
          fmt::format("{0} {1}:{2}@{2} {3}{4}{5}{6} - 0 0 {7} {8}connected", name(id), address(id).host,
                      address(id).port, id == topology_.self ? "myself," : "", is_joining(id) ? "handshake" : "master",
                      lives(id) ? "" : ",fail?", has_address(id) ? "" : ",noaddr", epoch(id), lives(id) ? "" : "dis");
      for (const Served& range : ranges_)
        if (range.nodes[0] == id)
          text += fmt::format(" {}{}", range.first, range.last > range.first ? fmt::format("-{}", range.last) : "");
      text += "\\n";
    }
    return "'" + text + "'";
  }

  std::string info() const {
    size_t served = 0;
    size_t by_live_leader = 0;
    std::set<NodeId> leaders;
    for (const auto& [group, shard] : map_.shards()) {
      const NodeId leader = shard.last_report.leader;
      if (shard.slots.empty() || !has_address(leader)) continue;
      leaders.insert(leader);
      if (!has_majority(shard, [this](NodeId id) { return lives(id); })) continue;
      served += shard.slots.size();
      if (lives(leader)) by_live_leader += shard.slots.size();
    }
    return fmt::format(R"('cluster_state:{}\r\ncluster_slots_assigned:16384\r\ncluster_slots_ok:{}\r\n)"
                       R"(cluster_slots_pfail:{}\r\ncluster_slots_fail:{}\r\ncluster_known_nodes:{}\r\n)"
                       R"(cluster_size:{}\r\ncluster_current_epoch:{}\r\ncluster_my_epoch:{}\r\n...')",
                       served == kSlots ? "ok" : "fail", by_live_leader, served - by_live_leader, kSlots - served,
                       members_.size(), leaders.size(), map_.version(), epoch(topology_.self));
  }

  // Returns the expected MOVED error for the shard's first slot.
  std::string redirection(const shard::Shard& shard) const {
    const env::Address leader = address(shard.last_report.leader);
    return leader.port == 0 ? "none" : fmt::format("MOVED {} {}:{}", shard.slots.nth(0), leader.host, leader.port);
  }

 private:
  struct Served {
    int first;
    int last;
    std::vector<NodeId> nodes;  // the master first
  };

  bool lives(NodeId id) const { return id == topology_.self || topology_.alive(id); }
  bool is_joining(NodeId id) const { return map_.node(id)->state == shard::NodeState::kJoining; }
  std::string name(NodeId id) const { return node::cluster_node_id(id, map_.node(id)->incarnation); }
  bool has_address(NodeId id) const { return address(id).port != 0; }
  env::Address address(NodeId id) const {
    return env::parse_address(id ? map_.node(id)->client_address : "").value_or(env::Address());
  }

  uint64_t epoch(NodeId leader) const {
    uint64_t highest = 0;
    for (const auto& [group, shard] : map_.shards())
      if (!shard.slots.empty() && shard.last_report.leader == leader) highest = std::max(highest, shard.epoch().value);
    return highest;
  }

  std::vector<NodeId> servers_of(const shard::Shard& shard) const {
    std::vector<NodeId> ids{shard.last_report.leader};
    for (const shard::Member& member : shard.configuration())
      if (const NodeId id = member.replica.node; member.role == shard::Role::kVoter && id != ids[0] && lives(id))
        ids.push_back(id);
    std::erase_if(ids, [this](NodeId id) { return !has_address(id); });
    if (!topology_.replicas && !ids.empty()) ids.resize(1);
    return ids;
  }

  const node::Topology& topology_;
  const shard::Map& map_;
  std::vector<Served> ranges_;  // ascending
  std::vector<NodeId> members_;
};

Result<void> compare_view(std::string_view what, std::string_view shown, std::string_view expected) {
  if (reply_matches(expected, shown)) return {};
  return corrupt("{} is {} instead of {}", what, shown, expected);
}

}  // namespace

bool has_majority(const shard::Shard& shard, const std::function<bool(NodeId)>& counts) {
  int lead_of_old = 0;
  int lead_of_new = 0;
  for (const shard::Member& member : shard.configuration()) {
    if (member.role == shard::Role::kLearner) continue;
    const int vote = counts(member.replica.node) ? 1 : -1;
    if (member.role != shard::Role::kIncoming) lead_of_old += vote;
    if (member.role != shard::Role::kOutgoing) lead_of_new += vote;
  }
  return lead_of_old > 0 && lead_of_new > 0;
}

Result<void> check_slot_views(const node::Topology& topology) {
  auto shown = [&](auto put) {
    std::string bytes;
    put(topology, bytes);
    const auto reply = protocol::parse_reply(bytes);
    return reply ? transcribed(*reply) : reply.error().message;
  };
  const SlotViews expected(topology);
  TRY(compare_view("CLUSTER SLOTS", shown(node::put_cluster_slots), expected.slots()));
  TRY(compare_view("CLUSTER SHARDS", shown(node::put_cluster_shards), expected.shards()));
  TRY(compare_view("CLUSTER NODES", shown(node::put_cluster_nodes), expected.nodes()));
  TRY(compare_view("CLUSTER INFO", shown(node::put_cluster_info), expected.info()));
  for (const auto& [group, shard] : topology.map.shards())
    if (!shard.slots.empty())
      TRY(compare_view("a redirection", node::moved_text(topology, shard.slots.nth(0)).value_or("none"),
                       expected.redirection(shard)));
  return {};
}

}  // namespace mneme::sim
