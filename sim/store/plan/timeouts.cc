#include "sim/store/plan/timeouts.h"

#include <fmt/format.h>

#include <algorithm>

namespace mneme::sim {

namespace {

// The time for the reply to a write in a healthy cluster.
int64_t slowest_reply_ms(const Options& options) {
  // A reply waits for a sync on the slowest disk of a majority, and for the sync before it if one is under way. On a
  // disk that blocks its node, it also waits for the syncs of flushes, compaction and the map.
  const int64_t syncs = options[WorldOption::disk_blocks] != 0 ? 14 : 7;
  const int64_t sync_us = options[WorldOption::sync_latency] * (1 + options[WorldOption::sync_spread]);
  return (syncs * sync_us + 20 * options[WorldOption::latency]) / 1000;
}

// The largest value passes two links, and shares them with other traffic.
int64_t longest_transmission_ms(const Options& options) {
  const int64_t bytes = options[KvOption::value_bytes] * (options[KvOption::large_values] > 0 ? 100 : 1);
  return options[WorldOption::bandwidth] == 0 ? 0 : 8 * bytes / options[WorldOption::bandwidth];
}

// Leases are safe if no two clocks drift apart by more than nodes were told, so each clock keeps to half of that. If
// the user gives all three options, they stay as they are; this shows what happens to leases beyond their bound.
Result<void> bound_drift(Options& drawn, const Options& asked) {
  const int64_t needed = 2 * drawn["drift"];
  if (drawn[KvOption::leases] == 0 || needed <= drawn[KvOption::max_drift]) return {};
  if (!asked.given("drift")) {
    drawn.fix("drift", drawn[KvOption::max_drift] / 2);
  } else if (!asked.given(KvOption::max_drift) && needed <= drawn.spec(KvOption::max_drift).highest) {
    drawn.fix(KvOption::max_drift, needed);
  } else if (!asked.given(KvOption::leases)) {
    drawn.fix(KvOption::leases, 0);
  } else if (!asked.given(KvOption::max_drift)) {
    return fail(ErrorCode::kInvalid, fmt::format("leases = 1 is not safe with drift = {} ppm: use leases = 0, or set "
                                                 "max_drift as well and expect violations",
                                                 drawn["drift"]));
  }
  return {};
}

}  // namespace

Result<void> derive_timeouts(Options& drawn, const Options& asked) {
  const auto keep_within = [&](auto option, int64_t least, int64_t max_value = INT64_MAX) {
    const OptionSpec& spec = drawn.spec(option);
    if (!asked.given(option))
      drawn.fix(option, std::clamp(std::min(std::max(drawn[option], least), max_value), spec.lowest, spec.highest));
  };
  const int64_t reply = slowest_reply_ms(drawn), transmission = longest_transmission_ms(drawn);
  keep_within(KvOption::election_timeout, std::max(reply, 2 * drawn[KvOption::heartbeat]));
  keep_within(KvOption::heartbeat, 0, drawn[KvOption::election_timeout] / 2);
  keep_within(KvOption::tick, 0, drawn[KvOption::heartbeat] * 1000 / 4);
  keep_within(KvOption::client_timeout, reply + transmission);
  // A write across shards takes several replies in a row, and an audit needs time for a few attempts.
  keep_within(KvOption::request_timeout, 4 * reply + transmission);
  if (is_timed(drawn)) keep_within(WorldOption::heal_timeout, 16 * reply);
  return bound_drift(drawn, asked);
}

}  // namespace mneme::sim
