// Checks that keys with a time to live disappear when they should, by the world's time instead of the store's clocks.
//
// A key with a time to live of d must be readable until d - B and gone from d + B. B = 1 s + r * d, where r is the
// largest error in the rate of any node's monotonic clock during the run. Two things enlarge B, because then wall
// clocks measure time:
//   - The expiry was given as a time of day: B grows by the largest error of a node's wall clock.
//   - For a while no majority of the group's voters ran: B grows by twice that error.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/base/ids.h"
#include "sim/world/event.h"
#include "sim/world/machine.h"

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
  void majority_runs(GroupId group, bool runs, WorldTime now);
  // The child of a split has its keys, and so its outages, from the parent.
  void split_off(GroupId child, GroupId parent);

  // Returns a sentence if the group's log time has gained so much on true time that sessions end while they are in use.
  // `passed_ms`: the log time from the group's first entry to one that a replica had applied at `at`.
  std::optional<std::string> ran_ahead(GroupId group, int64_t passed_ms, WorldTime at) const;

  // Returns a sentence if the key disappeared too early. `at`: when a replica had applied the entry by which it
  // expired.
  std::optional<std::string> gone(GroupId group, std::string_view key, const Lifetime& life, WorldTime at) const;
  // Returns a sentence if the key was still there too late. `at`: when a client called a command that found it.
  std::optional<std::string> found(GroupId group, std::string_view key, const Lifetime& life, WorldTime at) const;

 private:
  using Interval = std::pair<WorldTime, WorldTime>;
  // Whether an outage touches the interval.
  bool interrupted(GroupId group, WorldTime from, WorldTime to) const;
  // B, as defined above.
  WorldTime slack(GroupId group, const Lifetime& life, WorldTime at) const;

  ClockErrors errors_;
  std::map<GroupId, std::vector<Interval>> outages_;  // times without a running majority; the last may still be open
};

}  // namespace mneme::sim
