// Decides whether one Redis, which executes one unit at a time, could have given concurrent clients their replies.
//
// It searches for an order of the units in which the reference gives each reply. The order must keep real time and the
// order of each connection, also within a pipeline. Besides:
//
//   - A unit without an outcome may have any later place, or none.
//   - A key or field with a brief time to live may vanish between any two units, each at a moment of its own.
//     With eviction, so may each key with a time to live.
//   - A transaction needs its watched keys to have the content that they had at its WATCH.
//
// The search goes depth first, and tries the units in the order of their returns, which is usually right. It never
// enters a state twice. The reference cannot undo, so after a wrong write it executes the earlier writes again.
#pragma once

#include "core/env/env.h"
#include "sim/store/clients/races/history.h"

namespace mneme::sim::races {

struct Verdict {
  enum class Kind : uint8_t {
    kSequential,
    kNoOrder,
    kUndecided,  // The search took too long, or a unit without an outcome may have done what chance decided.
  };

  Kind kind = Kind::kSequential;
  std::string reason = {};  // With kNoOrder: the reply at which the longest order ends.
};

// Does not suspend, and causes no event in `env`.
[[nodiscard]] Verdict find_order(const History& history, Env& env);

}  // namespace mneme::sim::races
