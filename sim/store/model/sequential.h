// Decides whether one Redis, which executes one unit at a time, could have given concurrent clients their replies.
//
// It searches for an order of the units in which the model (model.h) gives each reply. That order must keep real time
// and the order of each connection, also within a pipeline. A unit without an outcome may have any later place, or
// none. The search is exponential, so a history should have a few dozen units at most.
#pragma once

#include <optional>
#include <span>
#include <vector>

#include "core/protocol/reply_reader.h"
#include "sim/store/model/history.h"

namespace mneme::sim {

// A command, a transaction or a script.
struct SequentialUnit {
  size_t connection = 0;
  std::vector<Words> commands;  // Commands that the model knows, or RANGE over all keys.
  uint64_t called = 0;          // a place among all calls and returns
  uint64_t returned = UINT64_MAX;
  ClientOutcome outcome = ClientOutcome::kUnknown;
  std::vector<protocol::Reply> replies = {};  // with kOk, one for each command
};

// Takes at most 64 units, in the order of their calls. All keys are absent at first, and `database` is selected.
[[nodiscard]] bool is_sequential(std::span<const SequentialUnit> units, int64_t database);

}  // namespace mneme::sim
