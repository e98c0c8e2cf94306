// The cluster version with which the founders of a run begin.
#pragma once

#include "sim/store/plan/options.h"

namespace mneme::sim {

static_assert(kLeastPeerClusterVersion + 1 == kClusterVersion, "adjust the range of the option previous_release");

inline const Rules& rules_of_founders(const Options& options) {
  if (options[KvOption::old_entries] != 0) return rules_of(kLeastPeerClusterVersion);
  return rules_of(kClusterVersion - static_cast<uint32_t>(options[KvOption::previous_release]));
}

}  // namespace mneme::sim
