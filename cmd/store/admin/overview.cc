#include "cmd/store/admin/overview.h"

#include "cmd/store/cluster/replica_health.h"
#include "cmd/store/cluster_asker.h"
#include "cmd/store/relayed_status.h"

namespace mneme::cmd {

namespace {

Json status_of_silent(const Json& node) {
  if (node["alive"]) return {{"error", "the connection to it has failed"}};
  return {{"error", fmt::format("it has been silent for {} s", node["silent_ms"].get<uint64_t>() / 1000)}};
}

Survey survey_of(const node::Census::Findings& findings, const RelayedStatus& relayed) {
  Survey all;
  all.asked = Json::parse(findings.status);
  if (findings.map.empty()) return all;
  all.map = Json::parse(findings.map);
  all.add(all.asked["node"], all.asked);
  for (const Json& node : all.map["nodes"]) {
    if (node["state"] == "removed" || all.nodes.contains(node["id"])) continue;
    std::optional<Json> status = relayed.status_of(all, node);
    all.add(node["id"], status ? std::move(*status) : status_of_silent(node));
  }
  for (const std::string& line : findings.obstacles) all.plan.push_back("obstacle: " + line);
  return all;
}

void add_replica_states(const Survey& all, Json& shard) {
  const uint64_t group = shard["group"];
  if (const Json* leader = all.leader_of(group))
    for (const char* key : {"term", "commit", "bytes"}) shard[key] = (*leader)[key];
  for (const auto& [node, status] : all.nodes)
    if (const Json* transfer = transfer_to(all, node, group)) shard["transfers"][std::to_string(node)] = *transfer;
  for (Json& replica : shard["replicas"]) {
    const Json* reported = all.group_on(replica["node"], group);
    if (!reported) continue;
    replica["behind"] = all.behind(replica["node"], group);
    replica["suspect"] = (*reported)["suspect"];
  }
}

// The admin port has no login. A placement rule is a prefix of keys, too.
void hide_parts_of_keys(Json& overview) {
  const auto hide = [](Json& text) {
    if (text.is_string() && !text.get_ref<std::string&>().empty()) text = "(hidden)";
  };
  hide(overview["together"]);
  for (Json& one : overview["loans"]["prefixes"]) {
    hide(one["prefix"]);
    hide(one["rule"]);
  }
}

}  // namespace

std::string overview_json(const node::Census::Findings& findings) {
  Json reports = Json::array();
  for (const std::string& text : findings.reports) reports.push_back(Json::parse(text, nullptr, false));
  const RelayedStatus relayed(std::move(reports), findings.asked_peers);
  const Survey all = survey_of(findings, relayed);
  Json out = to_json(all);
  out.erase("plan");
  out["seen_from"] = all.asked["node"];
  out["obstacle"] = relayed.vitals_of(all.asked["node"])["obstacle"];
  out["estimated"] = std::ranges::any_of(all.nodes, [](const auto& node) { return node.second.contains("estimated"); });
  if (!all.map.is_null()) {
    for (Json& node : out["nodes"])
      if (Json vitals = relayed.vitals_of(node["id"]); !vitals.is_null()) node["vitals"] = std::move(vitals);
    for (Json& shard : out["shards"]) add_replica_states(all, shard);
    hide_parts_of_keys(out);
  }
  return out.dump(-1, ' ', false, Json::error_handler_t::replace);
}

}  // namespace mneme::cmd
