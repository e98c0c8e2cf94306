#include "cmd/store/reshard/forecast.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/service/transactions/crossings.h"
#include "core/shard/slot_set.h"

namespace mneme::cmd {

namespace {

bool crosses_shards(const std::vector<std::string>& keys, uint32_t shards, const shard::SlotRules& rules) {
  const auto shard_of = [&](const std::string& key) {
    return ((rules.slot_of(key) + uint64_t{1}) * shards - 1) / kSlots;
  };
  return std::ranges::any_of(keys, [&](const std::string& key) { return shard_of(key) != shard_of(keys.front()); });
}

// For the prefix "bull:mail:", proposes "bull:*:" first, which also serves other queues and keeps them apart.
std::vector<std::string> candidate_rules(const SampledUnits& units, uint32_t shards, const shard::SlotRules& rules) {
  node::Crossings crossings;
  for (const std::vector<std::string>& keys : units)
    if (crosses_shards(keys, shards, rules)) crossings.add(std::ranges::min(keys), std::ranges::max(keys), 1);
  std::vector<std::string> candidates;
  for (const auto& [prefix, count] : crossings.all()) {
    if (prefix.contains(',')) continue;
    if (const size_t colon = prefix.rfind(':', prefix.size() - 2); colon != std::string::npos && prefix.size() > 1)
      candidates.push_back(prefix.substr(0, colon) + ":*:");
    candidates.push_back(prefix);
  }
  return candidates;
}

}  // namespace

size_t count_crossing(const SampledUnits& units, uint32_t shards, const shard::SlotRules& rules) {
  return static_cast<size_t>(
      std::ranges::count_if(units, [&](const auto& keys) { return crosses_shards(keys, shards, rules); }));
}

std::vector<RuleAdvice> advise_rules(const SampledUnits& units, uint32_t shards, shard::SlotRules rules) {
  constexpr size_t kMaxAdvice = 3;
  std::vector<RuleAdvice> advice;
  for (size_t crossing = count_crossing(units, shards, rules); advice.size() < kMaxAdvice;) {
    RuleAdvice best{.crossing = crossing};
    shard::SlotRules with_best;
    for (const std::string& rule : candidate_rules(units, shards, rules)) {
      const auto more = shard::SlotRules::parse(fmt::format("{}{}{}", rules.text(), rules.empty() ? "" : ",", rule));
      if (const size_t left = more ? count_crossing(units, shards, *more) : crossing; left < best.crossing) {
        best = {rule, left};
        with_best = *more;
      }
    }
    if (100 * (crossing - best.crossing) < std::max<size_t>(units.size(), 1)) break;
    crossing = best.crossing;
    rules = with_best;
    advice.push_back(std::move(best));
  }
  return advice;
}

}  // namespace mneme::cmd
