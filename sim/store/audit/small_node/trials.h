// Tries commands in states that need other limits, or that change a node for good:
//
//   prices        each script has exactly its recorded price, in Lua and in its commands (prices.cc)
//   payloads      RESTORE refuses cut and flawed payloads, and exactly those intact ones that exceed its budget
//   transcripts   full collections, a split between two attempts of a session, long values (trial_transcripts.cc)
//
// Each trial starts a cluster of one node in a new directory. No fault strikes that node.
#pragma once

#include "sim/store/audit/small_node/small_node.h"

namespace mneme::sim {

// Runs some trials in the calling process. `tuning`: of the run's cluster. Suspends.
Result<void> run_command_trials(Env& own, const env::Address& address, const Tuning& tuning, KvPlayer& player);

// The parts of those trials.
struct CommandTrial {
  Tuning tuning;
  NodeCheck check;
  uint32_t cluster_version = node::kClusterVersion;
};
CommandTrial trial_of_lua_prices(const Tuning& tuning);
CommandTrial trial_of_command_prices(Tuning tuning);

struct TrialTranscript {
  std::string_view lines;
  uint32_t cluster_version = node::kClusterVersion;
};
std::span<const TrialTranscript> trial_transcripts();            // for the limits of tuning_of_trials() in trials.cc
std::span<const std::string_view> transcripts_of_long_values();  // for the real limits

}  // namespace mneme::sim
