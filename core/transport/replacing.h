// Decides whether followers may replace a starved leader without waiting for its transfer (hand_over.h).
#pragma once

#include <algorithm>
#include <span>

#include "core/transport/symptoms.h"

namespace mneme::node {

// `heard` has the symptoms of each voter whose node this node hears. `voters` is the number of the group's voters.
//
// The new leader must be healthy. A mild symptom lasts long after its last delay, so a node that has one may still
// complete the majority, provided that only the leader has had recent delays.
inline bool can_replace(const Symptoms& leader, std::span<const Symptoms> heard, size_t voters) {
  const auto is_healthy = [](const Symptoms& voter) { return voter.severity() == 0; };
  const auto can_vote = [&](const Symptoms& voter) {
    return is_healthy(voter) || (voter.severity() == 1 && !voter.lagging && leader.lagging);
  };
  return std::ranges::any_of(heard, is_healthy) &&
         2 * static_cast<size_t>(std::ranges::count_if(heard, can_vote)) > voters;
}

}  // namespace mneme::node
