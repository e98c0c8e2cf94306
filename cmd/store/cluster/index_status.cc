#include "cmd/store/cluster/index_status.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <set>

#include "cmd/input/values.h"
#include "core/base/printable.h"

namespace mneme::cmd {

namespace {

// Totals over the replicas on which an index is not ready.
struct UnreadyIndex {
  std::set<uint64_t> nodes;
  uint64_t read_keys = 0;
  uint64_t keys = 0;
  uint64_t deaths = 0;
  std::string large_key;
};

enum class Unreadiness : uint8_t { kBuilding, kTooLarge, kPaused };

Unreadiness unreadiness_of(const Json& index) {
  if (index.value("is_too_large", false)) return Unreadiness::kTooLarge;
  return index.contains("deaths") ? Unreadiness::kPaused : Unreadiness::kBuilding;
}

std::map<std::string, UnreadyIndex> unready_indexes(const Survey& all, Unreadiness why) {
  constexpr size_t kShownBytes = 64;
  std::map<std::string, UnreadyIndex> by_name;
  for (const auto& [group, replicas] : all.groups) {
    for (const auto& [node, replica] : replicas) {
      for (const Json& index : replica.value("unready_indexes", Json::array())) {
        if (unreadiness_of(index) != why) continue;
        UnreadyIndex& sum = by_name[printable(index.value("name", ""), kShownBytes)];
        sum.nodes.insert(node);
        sum.read_keys += index.value("read_keys", uint64_t{0});
        sum.keys += index.value("keys", uint64_t{0});
        sum.deaths = std::max(sum.deaths, index.value("deaths", uint64_t{0}));
        if (index.contains("large_key")) sum.large_key = printable(index.value("large_key", ""), kShownBytes);
      }
    }
  }
  return by_name;
}

}  // namespace

std::string index_builds_text(const Survey& all) {
  std::string text;
  // The percentage is a lower bound, because some keys may not have the index's prefixes.
  for (const auto& [name, index] : unready_indexes(all, Unreadiness::kBuilding))
    text +=
        fmt::format("the index '{}' is being built on n{}: at least {} % done\n", name, fmt::join(index.nodes, ", n"),
                    std::min<uint64_t>(100 * index.read_keys / std::max<uint64_t>(index.keys, 1), 99));
  return text;
}

std::vector<std::string> index_troubles(const Survey& all) {
  std::vector<std::string> out;
  for (const auto& [name, index] : unready_indexes(all, Unreadiness::kTooLarge))
    out.push_back(
        fmt::format("the index '{}' does not fit into the memory of n{}, so searches fail there; {}raise "
                    "--max-memory, or drop an index",
                    name, fmt::join(index.nodes, ", n"),
                    index.large_key.empty() ? "" : fmt::format("shorten or delete the key '{}', ", index.large_key)));
  for (const auto& [name, index] : unready_indexes(all, Unreadiness::kPaused))
    out.push_back(fmt::format(
        "the index '{}' is missing on n{}, which died {} times while building it, and tries again later; raise "
        "--max-memory, or drop the index",
        name, fmt::join(index.nodes, ", n"), index.deaths));
  return out;
}

std::vector<std::string> index_warnings(const Survey& all) {
  constexpr uint64_t kWarnedPercent = 90;
  std::vector<std::string> out;
  if (all.map.is_null()) return out;
  // After the loss of a node, the others take over its replicas.
  const auto up = static_cast<uint64_t>(
      std::ranges::count_if(all.map["nodes"], [](const Json& node) { return node["state"] == "up"; }));
  const uint64_t survivors = up > all.map["copies"].get<uint64_t>() && all.map["shards"].size() > 2 ? up - 1 : up;
  for (const auto& [id, own] : all.nodes) {
    if (!own.contains("indexes")) continue;
    const uint64_t limit = own["indexes"].value("limit_bytes", uint64_t{0});
    const uint64_t percent = 100 * own["indexes"].value("bytes", uint64_t{0}) / std::max<uint64_t>(limit, 1);
    if (percent * up < kWarnedPercent * survivors) continue;
    out.push_back(fmt::format(
        "search indexes take {} % of the {} that n{} has for them, so one may be given up after {}; raise --max-memory",
        percent, format_size(limit), id, percent >= kWarnedPercent ? "further writes" : "the loss of another node"));
  }
  return out;
}

}  // namespace mneme::cmd
