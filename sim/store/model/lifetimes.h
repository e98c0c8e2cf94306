// Checks that keys with a time to live disappear when they should, by the world's time instead of the store's clocks.
//
// A key with a time to live of d must be readable until d - B and gone from d + B. B = 1 s + r * d, where r is the
// largest error in the rate of any node's monotonic clock during the run. Two things enlarge B, because then wall
// clocks measure time:
//   - The expiry was given as a time of day: B grows by the largest error of a node's wall clock.
//   - For a while no majority of the group's voters ran: B grows by twice that error.
#pragma once

#include "core/base/text.h"
#include "sim/store/model/finding.h"

namespace mneme::sim {

// The command that gave a key its time to live, as far as it is known. Times are the world's.
struct Lifetime {
  int64_t ttl_ms = 0;    // 0: no time to live, or nothing is known
  WorldTime begins = 0;  // earliest start of the time to live: when the client called the command
  WorldTime begun = 0;   // latest start: when a replica had applied the command
  bool by_wall = false;  // the expiry was given as a time of day
};

class KvLifetimes {
 public:
  // The largest clock errors of any node during the run. Call before gone(), found() and ran_ahead().
  void set_clock_errors(const ClockErrors& errors) { errors_ = errors; }

  // Reports whether a majority of the group's voters runs and knows the group's time. Call when that may have changed.
  void majority_runs(GroupId group, bool runs, WorldTime now) {
    std::vector<Interval>& outages = outages_[group];
    const bool out = !outages.empty() && outages.back().second == kOpen;
    if (!runs && !out) outages.emplace_back(now, kOpen);
    if (runs && out) outages.back().second = now;
  }

  // The child of a split, or a new shard of a reshard, has keys from the parent, and so its outages.
  void split_off(GroupId child, GroupId parent) {
    outages_[child].insert(outages_[child].begin(), outages_[parent].begin(), outages_[parent].end());
  }

  // Returns a sentence if the group's log time has gained so much on true time that sessions end while they are in use.
  // `passed_ms`: the log time from the group's first entry to one that a replica had applied at `at`.
  Violation ran_ahead(GroupId group, int64_t passed_ms, WorldTime at) const {
    const int64_t true_ms = at / kMillisecond;
    int64_t slack_ms = kSessionSlackMs + true_ms * errors_.fastest_ppm / kPpm;
    // Two wall clocks measure each outage. The first outage lasts until the cluster is founded, and is not measured.
    if (const auto outages = outages_.find(group); outages != outages_.end())
      slack_ms += 2 * errors_.wall_ms * std::max<int64_t>(std::ssize(outages->second) - 1, 0);
    if (passed_ms <= true_ms + slack_ms) return std::nullopt;
    return fmt::format("the log time of group {} has advanced by {} s in {}, so sessions end early", group,
                       passed_ms / 1000, format_seconds(at));
  }

  // Returns a sentence if the key disappeared too early. `at`: when a replica had applied the entry by which it
  // expired.
  Violation gone(GroupId group, std::string_view key, const Lifetime& life, WorldTime at) const {
    if (life.ttl_ms == 0 || life.begins == 0) return std::nullopt;
    const WorldTime early = life.begins + life.ttl_ms * kMillisecond - slack(group, life, at);
    if (at >= early) return std::nullopt;
    return fmt::format("{} got a time to live of {} at {} and had expired at {}", key,
                       format_seconds(life.ttl_ms * kMillisecond), format_seconds(life.begins), format_seconds(at));
  }

  // Returns a sentence if the key was still there too late. `at`: when a client called a command that found it.
  Violation found(GroupId group, std::string_view key, const Lifetime& life, WorldTime at) const {
    if (life.ttl_ms == 0 || life.begun == 0) return std::nullopt;
    const WorldTime late = life.begun + life.ttl_ms * kMillisecond + slack(group, life, at);
    if (at <= late) return std::nullopt;
    return fmt::format("{} got a time to live of {} before {} and still existed for a command of {}", key,
                       format_seconds(life.ttl_ms * kMillisecond), format_seconds(life.begun), format_seconds(at));
  }

 private:
  static constexpr int64_t kPpm = 1'000'000;
  static constexpr WorldTime kSlack = 1000 * kMillisecond;
  static constexpr int64_t kSessionSlackMs = 600'000;  // a sixth of the time for which an unused session lasts
  static constexpr WorldTime kOpen = INT64_MAX;

  // By how much a time of `ttl_ms` differs from true time if a clock with this rate error measures it.
  static WorldTime misjudged(int64_t ttl_ms, int64_t error_ppm) {
    if (error_ppm >= kPpm) return kOpen / 4;  // the clock stood still
    return static_cast<WorldTime>(static_cast<__int128>(ttl_ms) * kMillisecond * error_ppm / (kPpm - error_ppm));
  }

  using Interval = std::pair<WorldTime, WorldTime>;

  // B, as defined above.
  WorldTime slack(GroupId group, const Lifetime& life, WorldTime at) const {
    const int64_t rate_error_ppm = std::max(-errors_.slowest_ppm, errors_.fastest_ppm);
    WorldTime slack = kSlack + misjudged(life.ttl_ms, rate_error_ppm);
    if (life.by_wall) slack += errors_.wall_ms * kMillisecond;
    // The wall clocks of two nodes measure the outage: one at its beginning, the other at its end.
    auto touches = [&](const Interval& outage) { return outage.first <= at && outage.second >= life.begins; };
    const bool is_interrupted = outages_.contains(group) && std::ranges::any_of(outages_.at(group), touches);
    return slack + (is_interrupted ? 2 * errors_.wall_ms * kMillisecond : 0);
  }

  ClockErrors errors_;
  std::map<GroupId, std::vector<Interval>> outages_;  // times without a running majority; the last may still be open
};

}  // namespace mneme::sim
