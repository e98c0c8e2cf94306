#include "cmd/store/admin/overview.h"

#include "cmd/store/cluster_asker.h"

namespace mneme::cmd {

namespace {

using NodeReports = std::map<uint64_t, Json>;  // by node

NodeReports parse_reports(const std::vector<std::string>& texts) {
  NodeReports reports;
  for (const std::string& text : texts) {
    Json report = Json::parse(text, nullptr, false);
    if (!report.is_object() || !report["node"].is_number()) continue;
    const uint64_t id = report["node"];
    reports[id] = std::move(report);
  }
  return reports;
}

void add_status(Survey& all, uint64_t node, Json status) {
  if (status.contains("groups"))
    for (const Json& group : status["groups"]) all.groups[group["group"]][node] = group;
  all.nodes[node] = std::move(status);
}

// Stands in for the status of a live node that has sent none: the groups that the asked node believes it to lead.
Json estimated_status(const Survey& all, uint64_t node) {
  Json groups = Json::array();
  for (const Json& shard : all.map["shards"]) {
    const Json* own = all.group_on(all.asked["node"], shard["group"]);
    const Json& known = own ? *own : shard;
    if (known["leader"] != node) continue;
    Json& group = groups.emplace_back(known);
    group["role"] = "leader";
    group["suspect"] = false;
    group["commit"] = group["applied"] = known.value("commit", uint64_t{0});
  }
  return {{"estimated", true}, {"groups", std::move(groups)}};
}

Json status_of_silent(const Json& node) {
  if (node["alive"]) return {{"error", "the connection to it has failed"}};
  return {{"error", fmt::format("it has been silent for {} s", node["silent_ms"].get<uint64_t>() / 1000)}};
}

// Takes the statuses out of `reports`.
Survey survey_of(const node::Census::Findings& findings, NodeReports& reports) {
  Survey all;
  all.asked = Json::parse(findings.status);
  if (findings.map.empty()) return all;
  all.map = Json::parse(findings.map);
  add_status(all, all.asked["node"], all.asked);
  for (const Json& node : all.map["nodes"]) {
    const uint64_t id = node["id"];
    if (node["state"] == "removed" || all.nodes.contains(id)) continue;
    if (reports.contains(id) && reports[id]["status"].is_object())
      add_status(all, id, std::move(reports[id]["status"]));
    else if (reports.contains(id) || (!findings.asked_peers && node["alive"]))
      add_status(all, id, estimated_status(all, id));
    else
      add_status(all, id, status_of_silent(node));
  }
  for (const std::string& sentence : findings.obstacles) all.plan.push_back("obstacle: " + sentence);
  return all;
}

void add_replica_states(const Survey& all, Json& shard) {
  const uint64_t group = shard["group"];
  if (const Json* leader = all.leader_of(group))
    for (const char* key : {"term", "commit", "bytes"}) shard[key] = (*leader)[key];
  for (Json& replica : shard["replicas"]) {
    const Json* reported = all.group_on(replica["node"], group);
    if (!reported) continue;
    replica["behind"] = all.behind(replica["node"], group);
    replica["suspect"] = (*reported)["suspect"];
  }
}

}  // namespace

std::string overview_json(const node::Census::Findings& findings) {
  NodeReports reports = parse_reports(findings.reports);
  const Survey all = survey_of(findings, reports);
  Json out = to_json(all);
  out.erase("plan");
  out["seen_from"] = all.asked["node"];
  out["obstacle"] = reports[all.asked["node"]]["vitals"]["obstacle"];
  out["estimated"] = std::ranges::any_of(all.nodes, [](const auto& node) { return node.second.contains("estimated"); });
  if (!all.map.is_null()) {
    for (Json& node : out["nodes"])
      if (const auto report = reports.find(node["id"]); report != reports.end())
        node["vitals"] = report->second["vitals"];
    for (Json& shard : out["shards"]) add_replica_states(all, shard);
  }
  return out.dump(-1, ' ', false, Json::error_handler_t::replace);
}

}  // namespace mneme::cmd
