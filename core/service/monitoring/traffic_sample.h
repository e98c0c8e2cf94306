// The keys of the commands, transactions and scripts that a node has served during a short time. With them, `mneme
// cluster reshard --dry-run` tells how many would cross shards in another layout.
#pragma once

#include <algorithm>
#include <string>
#include <vector>

#include "core/kv/rows/command.h"

namespace mneme::node {

class TrafficSample {
 public:
  static constexpr size_t kMaxUnits = 2000;
  static constexpr size_t kMaxKeysOfUnit = 32;
  static constexpr size_t kLongestKey = 256;  // Longer keys are left out.

  void add(const kv::CommandSpec& spec, kv::Args args) {
    kv::for_each_key(spec, args, [this](std::string_view key) {
      if (open_.size() < kMaxKeysOfUnit && key.size() <= kLongestKey && std::ranges::count(open_, key) == 0)
        open_.emplace_back(key);
    });
  }
  // Ends the unit of the commands that were added since the last call.
  void end_unit() {
    if (!open_.empty() && units_.size() < kMaxUnits) units_.push_back(std::move(open_));
    open_.clear();
  }
  const std::vector<std::vector<std::string>>& units() const { return units_; }

 private:
  std::vector<std::string> open_;
  std::vector<std::vector<std::string>> units_;
};

}  // namespace mneme::node
