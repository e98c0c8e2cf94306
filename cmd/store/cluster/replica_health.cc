#include "cmd/store/cluster/replica_health.h"

#include <fmt/format.h>

#include <algorithm>

#include "cmd/common/text_layout.h"
#include "cmd/input/values.h"
#include "core/shard/map.h"

namespace mneme::cmd {

namespace {

// Returns null if the leader does not list the node.
const Json* member_at_leader(const Survey& all, uint64_t node, uint64_t group) {
  const Json* leader = all.leader_of(group);
  if (leader == nullptr || !leader->contains("members")) return nullptr;
  for (const Json& member : (*leader)["members"])
    if (member["node"] == node) return &member;
  return nullptr;
}

bool node_answers(const Survey& all, uint64_t node) {
  const auto found = all.nodes.find(node);
  return found != all.nodes.end() && !found->second.contains("error");
}

bool is_behind_leader(const Survey& all, uint64_t node, uint64_t group) {
  const Json* member = member_at_leader(all, node, group);
  return member != nullptr && member->value("is_behind", false);
}

// The transfers of the shard to nodes that answer, by node. These include learners, which the map does not list yet.
std::map<uint64_t, const Json*> transfers_of(const Survey& all, const Json& shard) {
  std::map<uint64_t, const Json*> transfers;
  for (const auto& [node, status] : all.nodes)
    if (const Json* transfer = transfer_to(all, node, shard["group"]); transfer != nullptr && node_answers(all, node))
      transfers[node] = transfer;
  return transfers;
}

std::string transfer_message(uint64_t node, const std::string& shard, const Json& transfer) {
  if (transfer["is_stalled"])
    return fmt::format("n{0} makes no headway in catching up with {1}; its log says why, such as a lack of disk space",
                       node, shard);
  const Json& seconds = transfer["seconds_left"];
  return fmt::format("n{} is catching up with {}: {} sent, {} to go{}", node, shard,
                     format_size(transfer["sent_bytes"]), format_size(transfer["remaining_bytes"]),
                     seconds.is_null() ? "" : ", " + time_left(seconds));
}

}  // namespace

size_t healthy_replicas(const Survey& all, const Json& shard) {
  return static_cast<size_t>(std::ranges::count_if(shard["replicas"], [&](const Json& replica) {
    // Both ends of a broken link are running, and are reported as sick instead.
    const bool is_cut_off = std::ranges::contains(all.asked.value("cut_off", Json::array()), replica["node"]);
    return replica["role"] != "learner" && (node_answers(all, replica["node"]) || is_cut_off) &&
           !is_behind_leader(all, replica["node"], shard["group"]);
  }));
}

const Json* transfer_to(const Survey& all, uint64_t node, uint64_t group) {
  const Json* member = member_at_leader(all, node, group);
  return member != nullptr && member->contains("transfer") ? &(*member)["transfer"] : nullptr;
}

std::vector<std::string> replica_troubles(const Survey& all, const Json& shard) {
  const uint64_t group = shard["group"];
  const std::string name = shard::name_of_shard(GroupId(group));
  std::vector<std::string> out;
  const auto transfers = transfers_of(all, shard);
  out.reserve(transfers.size());
  for (const auto& [node, transfer] : transfers) out.push_back(transfer_message(node, name, *transfer));
  size_t voters = 0;
  for (const Json& replica : shard["replicas"]) {
    voters += replica["role"] != "learner";
    const uint64_t node = replica["node"];
    const uint64_t behind = all.behind(node, group);
    const bool lags = behind >= kNoticeableLag || (behind > 0 && is_behind_leader(all, node, group));
    if (lags && !transfers.contains(node))
      out.push_back(fmt::format("n{} is {} log entries behind in {}", node, grouped(behind), name));
  }
  if (const uint64_t copies = all.map["copies"]; voters < copies)
    out.push_back(fmt::format("{} has {} of {} replicas", name, voters, copies));
  return out;
}

bool lacks_replicas(const Survey& all) {
  return std::ranges::any_of(all.map["shards"], [&](const Json& shard) {
    const auto is_stalled = [](const auto& one) -> bool { return (*one.second)["is_stalled"]; };
    return healthy_replicas(all, shard) < all.map["copies"] ||
           std::ranges::any_of(transfers_of(all, shard), is_stalled);
  });
}

std::string progress_of_transfers(const Survey& all) {
  if (all.map.is_null()) return {};
  uint64_t bytes = 0;
  std::optional<uint64_t> seconds;
  for (const Json& shard : all.map["shards"])
    for (const auto& [node, transfer] : transfers_of(all, shard)) {
      bytes += (*transfer)["remaining_bytes"].get<uint64_t>();
      if (const Json& left = (*transfer)["seconds_left"]; !left.is_null())
        seconds = std::max(seconds.value_or(0), left.get<uint64_t>());
    }
  if (bytes == 0) return {};
  return fmt::format("{} to send{}", format_size(bytes), seconds ? ", " + time_left(*seconds) : "");
}

std::string time_left(uint64_t seconds) {
  return seconds < 120 ? fmt::format("about {} s left", std::max<uint64_t>(seconds, 1))
                       : fmt::format("about {} min left", grouped((seconds + 30) / 60));
}

std::string replacement_advice(const Json& map, uint64_t node) {
  const auto others = std::ranges::count_if(
      map["nodes"], [&](const Json& one) { return one["id"] != node && one["state"] == "up" && one["alive"]; });
  if (std::cmp_less(others, map["copies"].get<uint64_t>()))
    return fmt::format("start an empty node with `mneme node --join`, and then run `mneme cluster replace n{}`", node);
  return fmt::format("`mneme cluster replace n{}` recreates its replicas on other nodes", node);
}

}  // namespace mneme::cmd
