#include "core/backup/retention.h"

namespace mneme::backup {

std::vector<bool> kept_generations(std::span<const int64_t> times_ms, int64_t keep_for_ms) {
  constexpr int64_t kMinute = 60'000, kHour = 60 * kMinute, kDay = 24 * kHour;
  constexpr size_t kUnthinned = 60;
  std::vector<bool> kept(times_ms.size(), true);
  for (size_t nth = 2; nth < times_ms.size(); ++nth) {
    const int64_t age = times_ms.front() - times_ms[nth];
    const int64_t period = age < kHour ? kMinute : age < kDay ? kHour : kDay;
    const bool is_first = nth + 1 == times_ms.size() || times_ms[nth + 1] / period != times_ms[nth] / period;
    kept[nth] = age <= keep_for_ms && (is_first || (age < kHour && nth < kUnthinned));
  }
  return kept;
}

}  // namespace mneme::backup
