// The number of calls, the errors and the durations of each command that clients have used.
#pragma once

#include <array>
#include <map>
#include <memory>
#include <string_view>

#include "core/base/histogram.h"
#include "core/kv/rows/command.h"

namespace mneme::node {

struct CommandCounts {
  Histogram durations;  // Covers all calls, except those from scripts.
  uint64_t in_scripts = 0;
  uint64_t rejected = 0;  // calls that were refused before their execution
  uint64_t failed = 0;    // calls with any other error

  void count_error(std::string_view reply);
};

class CommandStats {
 public:
  using ByName = std::map<std::string_view, std::unique_ptr<CommandCounts>>;

  // `spec` is a row of a command table. Nearly all calls find its counts by its address, without comparing names.
  CommandCounts& of(const kv::CommandSpec& spec) {
    Shortcut& shortcut = shortcuts_[reinterpret_cast<uintptr_t>(&spec) / sizeof spec % shortcuts_.size()];
    if (shortcut.spec != &spec) [[unlikely]]
      shortcut = {&spec, &named(spec.name)};
    return *shortcut.counts;
  }
  const ByName& all() const { return by_name_; }

 private:
  struct Shortcut {
    const kv::CommandSpec* spec = nullptr;
    CommandCounts* counts = nullptr;
  };
  CommandCounts& named(std::string_view name);

  ByName by_name_;
  std::array<Shortcut, 256> shortcuts_;
};

}  // namespace mneme::node
