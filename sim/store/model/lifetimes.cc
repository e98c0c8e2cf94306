#include "sim/store/model/lifetimes.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/base/text.h"

namespace mneme::sim {

namespace {

constexpr int64_t kPpm = 1'000'000;
constexpr WorldTime kSlack = 1000 * kMillisecond;
constexpr int64_t kSessionSlackMs = 600'000;  // a sixth of the time for which an unused session lasts
constexpr WorldTime kOpen = INT64_MAX;

// By how much a time of `ttl_ms` differs from true time if a clock with this rate error measures it.
WorldTime misjudged(int64_t ttl_ms, int64_t error_ppm) {
  if (error_ppm >= kPpm) return kOpen / 4;  // the clock stood still
  return static_cast<WorldTime>(static_cast<__int128>(ttl_ms) * kMillisecond * error_ppm / (kPpm - error_ppm));
}

}  // namespace

void KvLifetimes::majority_runs(GroupId group, bool runs, WorldTime now) {
  auto [at, first] = outages_.try_emplace(group);
  std::vector<Interval>& outages = at->second;
  const bool out = !outages.empty() && outages.back().second == kOpen;
  if (!runs && (first || !out)) outages.emplace_back(now, kOpen);
  if (runs && out) outages.back().second = now;
}

void KvLifetimes::split_off(GroupId child, GroupId parent) {
  const std::vector<Interval> before = outages_[parent];
  std::vector<Interval>& own = outages_[child];
  own.insert(own.begin(), before.begin(), before.end());
}

bool KvLifetimes::interrupted(GroupId group, WorldTime from, WorldTime to) const {
  const auto outages = outages_.find(group);
  return outages != outages_.end() &&
         std::any_of(outages->second.begin(), outages->second.end(),
                     [&](const Interval& outage) { return outage.first <= to && outage.second >= from; });
}

WorldTime KvLifetimes::slack(GroupId group, const Lifetime& life, WorldTime at) const {
  const int64_t rate_error_ppm = std::max(-errors_.slowest_ppm, errors_.fastest_ppm);
  WorldTime slack = kSlack + misjudged(life.ttl_ms, rate_error_ppm);
  if (life.by_wall) slack += errors_.wall_ms * kMillisecond;
  // The wall clocks of two nodes measure the outage: one at its beginning, the other at its end.
  if (interrupted(group, life.begins, at)) slack += 2 * errors_.wall_ms * kMillisecond;
  return slack;
}

std::optional<std::string> KvLifetimes::ran_ahead(GroupId group, int64_t passed_ms, WorldTime at) const {
  const int64_t true_ms = at / kMillisecond;
  int64_t slack_ms = kSessionSlackMs + true_ms * errors_.fastest_ppm / kPpm;
  // Two wall clocks measure each outage. The first outage lasts until the cluster is founded, and is not measured.
  if (const auto outages = outages_.find(group); outages != outages_.end())
    slack_ms += 2 * errors_.wall_ms * std::max<int64_t>(std::ssize(outages->second) - 1, 0);
  if (passed_ms <= true_ms + slack_ms) return std::nullopt;
  return fmt::format("the log time of group {} has advanced by {} s in {}, so sessions end early", group.value,
                     passed_ms / 1000, format_seconds(at));
}

std::optional<std::string> KvLifetimes::gone(GroupId group, std::string_view key, const Lifetime& life,
                                             WorldTime at) const {
  if (life.ttl_ms == 0 || life.begins == 0) return std::nullopt;
  const WorldTime early = life.begins + life.ttl_ms * kMillisecond - slack(group, life, at);
  if (at >= early) return std::nullopt;
  return fmt::format("{} got a time to live of {} at {} and had expired at {}", key,
                     format_seconds(life.ttl_ms * kMillisecond), format_seconds(life.begins), format_seconds(at));
}

std::optional<std::string> KvLifetimes::found(GroupId group, std::string_view key, const Lifetime& life,
                                              WorldTime at) const {
  if (life.ttl_ms == 0 || life.begun == 0) return std::nullopt;
  const WorldTime late = life.begun + life.ttl_ms * kMillisecond + slack(group, life, at);
  if (at <= late) return std::nullopt;
  return fmt::format("{} got a time to live of {} before {} and still existed for a command of {}", key,
                     format_seconds(life.ttl_ms * kMillisecond), format_seconds(life.begun), format_seconds(at));
}

}  // namespace mneme::sim
