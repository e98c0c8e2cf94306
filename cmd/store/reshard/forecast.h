// What another layout would mean for the requests that a cluster has just served. Pure.
#pragma once

#include <string>
#include <vector>

#include "core/shard/slot_rules.h"

namespace mneme::cmd {

using SampledUnits = std::vector<std::vector<std::string>>;  // the keys of each command, transaction or script

// Counts the units with keys of several shards, assuming that the shards have equally many slots.
[[nodiscard]] size_t count_crossing(const SampledUnits& units, uint32_t shards, const shard::SlotRules& rules);

struct RuleAdvice {
  std::string rule;
  size_t crossing = 0;  // Units that still cross shards with this rule and those before it.
};
// A few further rules, the best first. Each keeps at least a hundredth of the units within one shard.
[[nodiscard]] std::vector<RuleAdvice> advise_rules(const SampledUnits& units, uint32_t shards, shard::SlotRules rules);

}  // namespace mneme::cmd
