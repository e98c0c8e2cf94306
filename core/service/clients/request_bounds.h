// The current size limits of a command or transaction.
//
// A long one is staged (core/kv/entries/staging.h). Every node on its way holds several copies of it, so the bounds
// shrink with the smallest memory budget that this node has heard of.
#pragma once

#include "core/protocol/size_errors.h"
#include "core/service/local_node.h"

namespace mneme::node {

struct RequestBounds {
  protocol::CommandBounds command;
  size_t transaction_commands;
  size_t transaction_bytes;  // encoded
};

inline RequestBounds request_bounds(const LocalNode& local) {
  constexpr size_t kAmpleBudget = 1024 * limits::kMiB;
  constexpr size_t kSmallBudget = 128 * limits::kMiB;
  const Tuning& tuning = local.env.tuning;
  const size_t budget = std::clamp(local.storage.budgets.smallest(), kSmallBudget, kAmpleBudget);
  const size_t spare = budget - kSmallBudget;
  const auto between = [spare](size_t min_value, size_t max_value) {
    return min_value + (max_value - min_value) * spare / (kAmpleBudget - kSmallBudget);
  };
  const protocol::CommandBounds& largest = protocol::kLargestCommand;
  const size_t bytes = between(tuning.command_bytes, std::min(tuning.large_command_bytes, largest.bytes));
  return {{between(limits::kMaxCommandArgs, limits::kMaxLargeCommandArgs), bytes,
           between(limits::kMaxValueBytes, largest.string_bytes), largest.has_long_elements},
          between(tuning.transaction_commands, tuning.large_transaction_commands),
          bytes + (bytes - tuning.command_bytes) / 2};  // with room for the lengths and heads of the commands
}

}  // namespace mneme::node
