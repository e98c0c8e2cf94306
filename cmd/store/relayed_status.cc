#include "cmd/store/relayed_status.h"

namespace mneme::cmd {

namespace {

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

}  // namespace

RelayedStatus::RelayedStatus(Json reports, bool asked_peers) : asked_peers_(asked_peers) {
  for (Json& report : reports) {
    if (!report.is_object() || !report["node"].is_number()) continue;
    const uint64_t id = report["node"];
    reports_[id] = std::move(report);
  }
}

std::optional<Json> RelayedStatus::status_of(const Survey& all, const Json& node) const {
  const auto report = reports_.find(node["id"]);
  if (report == reports_.end() && (asked_peers_ || !node.value("alive", false))) return std::nullopt;
  Json status = report != reports_.end() ? report->second.value("status", Json()) : Json();
  return status.is_object() ? std::move(status) : estimated_status(all, node["id"]);
}

Json RelayedStatus::vitals_of(uint64_t node) const {
  const auto report = reports_.find(node);
  return report != reports_.end() ? report->second.value("vitals", Json()) : Json();
}

}  // namespace mneme::cmd
