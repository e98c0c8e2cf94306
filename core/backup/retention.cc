#include "core/backup/retention.h"

#include <algorithm>
#include <map>

namespace mneme::backup {

std::vector<bool> kept_generations(std::span<const GenerationFacts> generations, int64_t keep_for_ms) {
  constexpr int64_t kMinute = 60'000, kHour = 60 * kMinute, kDay = 24 * kHour;
  constexpr size_t kUnthinned = 60;
  std::vector<bool> kept(generations.size(), true);
  size_t fullest = 0;
  // For each day's largest drop: the number of lost keys, and the last generation that has them.
  std::map<int64_t, std::pair<uint64_t, size_t>> falls;
  for (size_t nth = 1; nth < generations.size(); ++nth) {
    const auto [began_ms, keys] = generations[nth];
    const int64_t age = generations.front().began_ms - began_ms;
    const int64_t period = age < kHour ? kMinute : age < kDay ? kHour : kDay;
    const bool is_first = nth + 1 == generations.size() || generations[nth + 1].began_ms / period != began_ms / period;
    kept[nth] = nth == 1 || (age <= keep_for_ms && (is_first || (age < kHour && nth < kUnthinned)));
    if (age <= keep_for_ms && keys > generations[fullest].keys) fullest = nth;
    if (const uint64_t left = generations[nth - 1].keys; age <= keep_for_ms && 2 * left < keys)
      if (auto& fall = falls[began_ms / kDay]; keys - left > fall.first) fall = {keys - left, nth};
  }
  for (const auto& [day, fall] : falls) kept[fall.second] = kept[fall.second - 1] = true;
  if (fullest != 0 && 2 * generations.front().keys < generations[fullest].keys) kept[fullest] = true;
  const auto with_keys = std::ranges::find_if(generations, [](const GenerationFacts& one) { return one.keys > 0; });
  if (with_keys != generations.end()) kept[static_cast<size_t>(with_keys - generations.begin())] = true;
  return kept;
}

}  // namespace mneme::backup
