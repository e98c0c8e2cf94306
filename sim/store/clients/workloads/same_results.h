// Checks that a cluster without faults gives the results of one shard where faults would blur them: times, SWAPDB
// beside other commands for all shards, and what a script may cost. Part of rivals.cc.
#pragma once

#include "sim/store/clients/workloads/workload.h"

namespace mneme::sim {

inline constexpr const char* kRivalsDatabase = "6";
inline constexpr const char* kKeysOverSlots[] = {"{b}", "{c}", "{d}", "{a}"};  // one in each quarter of the slots

// Sends both commands before it waits for a reply. The second may fail with `error`. Suspends.
Result<void> race(Caller& first, const Words& of_first, Caller& second, const Words& of_second,
                  std::optional<std::string_view> error = {});

// Call once in a run. Suspends.
Result<void> demand_same_results(ClientStep& client_step, Workload::Machines machines, const Tuning& of_nodes);

// Lines up clients for one key, with work for two of the node's timeouts. None may be told of an outage. Suspends.
Result<void> demand_patience(ClientStep& client_step, uint32_t machine, Duration request_timeout);

}  // namespace mneme::sim
