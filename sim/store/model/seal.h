// The seal of one group (core/kv/upkeep/reshard.h), as its log gives it.
#pragma once

#include <algorithm>
#include <span>

#include "core/kv/entries/internal.h"

namespace mneme::sim {

struct Seal {
  using Command = std::vector<std::string_view>;

  uint64_t attempt = 0;  // 0: the group is not sealed

  // Whether a batch with this command is refused as a whole.
  bool stops(const Command& command) const {
    constexpr std::string_view kPassing[] = {"mneme.seal", "mneme.settle", "mneme.take", "mneme.unseal"};
    return attempt != 0 && std::ranges::count(kPassing, command[0]) == 0;
  }
  bool stops(std::span<const Command> batch) const {
    return std::ranges::any_of(batch, [this](const Command& command) { return stops(command); });
  }
  // For mneme.take and mneme.settle.
  bool admits(const Command& command) const { return attempt != 0 && command[1] == std::to_string(attempt); }

  // `has_begun` tells whether the group had slots before the command.
  void apply(const Command& command, bool has_begun) {
    if (command[0] == "mneme.begin" && !has_begun && command.size() > 4)
      attempt = kv::decode_number(command[4]).value_or(0);
    if (command[0] == "mneme.seal") attempt = std::max<uint64_t>(attempt, std::stoull(std::string(command[1])));
    if (command[0] == "mneme.unseal" && kv::decode_number(command[1]).value_or(0) == attempt) attempt = 0;
  }
};

}  // namespace mneme::sim
