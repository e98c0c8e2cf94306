#include "core/shard/founding.h"

#include <algorithm>
#include <map>
#include <numeric>
#include <tuple>

namespace mneme::shard {

namespace {

// Assigns the next `copies` nodes of the circle to each shard. After each full round, when all nodes have equally many
// replicas, the start is shifted by one node. So the shards of a node have their other replicas on different nodes.
Configuration initial_configuration(std::span<const NodeId> circle, size_t shard, size_t copies) {
  const size_t begin = shard * copies + shard / (circle.size() / std::gcd(circle.size(), copies));
  Configuration configuration;
  for (size_t i = 0; i < copies; ++i) configuration.push_back({{circle[(begin + i) % circle.size()], 1}, Role::kVoter});
  std::sort(configuration.begin(), configuration.end(),
            [](const Member& a, const Member& b) { return a.replica < b.replica; });
  return configuration;
}

}  // namespace

std::vector<NodeId> across_racks(const std::vector<Founder>& nodes) {
  std::map<std::string_view, size_t> in_rack;
  std::vector<std::tuple<size_t, std::string_view, NodeId>> order;
  order.reserve(nodes.size());
  for (const Founder& node : nodes)
    order.emplace_back(node.rack.empty() ? 0 : in_rack[node.rack]++, node.rack, node.id);
  std::sort(order.begin(), order.end());
  std::vector<NodeId> ids;
  ids.reserve(order.size());
  for (const auto& [rank, rack, id] : order) ids.push_back(id);
  return ids;
}

Shard FirstShards::make(size_t place, GroupId group) const {
  Shard shard;
  if (place > 0)
    shard.slots =
        SlotSet({static_cast<uint16_t>((place - 1) * kSlots / shards), static_cast<uint16_t>(place * kSlots / shards)});
  shard.last_report.group = group;
  shard.last_report.epoch = epoch;
  shard.last_report.configuration = initial_configuration(circle, place, copies);
  shard.last_report.next_generation = 2;
  return shard;
}

}  // namespace mneme::shard
