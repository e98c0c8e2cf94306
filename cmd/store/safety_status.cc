#include "cmd/store/safety_status.h"

#include <fmt/format.h>

#include <ctime>
#include <map>
#include <set>

#include "cmd/common/safe_line.h"
#include "cmd/store/directory_tools.h"

namespace mneme::cmd {

namespace {

// During a move, the old and the new voters each need a majority.
bool is_stopped_without(const std::set<uint64_t>& lost, const Json& shard) {
  for (const char* side : {"incoming", "outgoing"}) {
    int64_t lead = 0;
    for (const Json& replica : shard["replicas"])
      if (replica["role"] == "voter" || replica["role"] == side) lead += lost.contains(replica["node"]) ? -1 : 1;
    if (lead <= 0) return true;
  }
  return false;
}

std::set<uint64_t> with_silent_nodes(const Survey& all, std::set<uint64_t> nodes) {
  for (const auto& [id, status] : all.nodes)
    if (status.contains("error")) nodes.insert(id);
  return nodes;
}

std::string racks_text(const Survey& all) {
  const Json racks = racks_of(all);
  std::string text;
  for (const Json& rack : racks)
    if (const size_t stopped = rack["stopped_shards"].size(); stopped > 0)
      text += fmt::format("the loss of rack {} would stop {}\n", safe_line(rack["name"].get<std::string>()),
                          number_of(stopped, "shard"));
  if (!text.empty() && !with_silent_nodes(all, {}).empty()) return text + "  nodes that do not answer count as lost\n";
  if (!text.empty())
    return text + (racks.size() < 3 || all.map["copies"] < 3
                       ? "  to survive that, a cluster needs three racks and three replicas\n"
                       : "  `mneme cluster rebalance` spreads the replicas\n");
  return racks.empty()
             ? ""
             : fmt::format("the cluster survives the loss of any one of its {}\n", number_of(racks.size(), "rack"));
}

std::string age_text(uint64_t minutes) {
  const uint64_t hours = minutes / 60;
  return hours < 2    ? number_of(minutes, "minute")
         : hours < 48 ? number_of(hours, "hour")
                      : number_of(hours / 24, "day");
}

}  // namespace

Json racks_of(const Survey& all) {
  std::map<std::string, std::set<uint64_t>> nodes_by_rack;
  for (const Json& node : all.map["nodes"])
    if (const std::string rack = node["rack"]; !rack.empty() && node["state"] != "removed")
      nodes_by_rack[rack].insert(node["id"].get<uint64_t>());
  Json racks = Json::array();
  for (const auto& [name, nodes] : nodes_by_rack) {
    const std::set<uint64_t> lost = with_silent_nodes(all, nodes);
    Json stopped = Json::array();
    for (const Json& shard : all.map["shards"])
      if (is_stopped_without(lost, shard)) stopped.push_back(shard["group"]);
    racks.push_back({{"name", name}, {"nodes", nodes}, {"stopped_shards", stopped}});
  }
  return racks;
}

std::string safety_text(const Survey& all) {
  const int64_t began_ms = all.map.value("last_backup_ms", int64_t{0});
  if (began_ms == 0) return racks_text(all) + "last backup: none is known\n";
  const int64_t seconds = std::max<int64_t>(std::time(nullptr) - began_ms / 1000, 0);
  return racks_text(all) +
         fmt::format("last backup: {} ago, at {}\n", age_text(static_cast<uint64_t>(seconds / 60)), utc_text(began_ms));
}

}  // namespace mneme::cmd
