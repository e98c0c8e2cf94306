// An outage that outlasts the timeouts of real programs, which wait 10 to 60 s before they fail over.
//
// The kinds of faults draw lengths of a few seconds. In a system that has the option kLongOutage, one outage of the
// plan gets that option's value as its length, and the healing waits for its end:
//
//   | faults strike, for `duration` | overtime: only the long outage goes on | kAftermath | healed
//
// A second of overtime costs CPU time unless all programs are idle, so most seeds have none.
#pragma once

#include "sim/faults/fault.h"

namespace mneme::sim {

inline constexpr OptionSpec kLongOutage{"faults",
                                        "long_outage",
                                        "ms",
                                        0,
                                        3'600'000,
                                        8000,
                                        180'000,
                                        "length of one kill, pause, partition or other outage",
                                        Spread::kSeldom,
                                        0};
// No kind of fault draws a longer outage by itself.
inline constexpr WorldTime kLongestShortOutage = 7000 * kMillisecond;
// Machines that were separated have this time to reconnect, before any check begins.
inline constexpr WorldTime kAftermath = 3000 * kMillisecond;

// For OptionTable::Reconcile: gives the option its value for this seed, unless the user has set it. A quarter of the
// seeds get a long outage, and any twenty seeds in a row get short and long ones, which chance would not ensure.
void draw_long_outage(Options& drawn, const Options& asked, uint64_t seed);

// Sets the duration of one outage to the value of kLongOutage, and prefers an outage that concerns a server. Has no
// effect without that option.
void prolong_an_outage(std::span<const std::shared_ptr<Fault>> faults, const Fate& fate, const Options& options,
                       const FaultTargets& targets);

// True if the healing should not cut this fault short.
bool is_long(const Fault& fault);

}  // namespace mneme::sim
