// The commands that the scripts of a unit have called, for statistics and for MONITOR. No replicated state.
#pragma once

#include <algorithm>
#include <cstdint>
#include <string>
#include <vector>

#include "core/kv/rows/command.h"
#include "core/store/limits.h"

namespace mneme::kv {

struct ScriptCalls {
  struct Shown {
    const CommandSpec* spec = nullptr;
    uint8_t database = 0;
    std::vector<std::string> words;
  };

  std::vector<std::pair<const CommandSpec*, uint64_t>> counts;
  std::vector<Shown> shown;  // the first calls, up to limits::kShownScriptBytes; the last one may be cut
  size_t shown_bytes = 0;

  void add(const CommandSpec& spec, Args args, uint8_t database, bool is_shown) {
    const auto known = std::ranges::find(counts, &spec, &decltype(counts)::value_type::first);
    ++(known != counts.end() ? *known : counts.emplace_back(&spec, 0)).second;
    if (!is_shown || shown_bytes >= limits::kShownScriptBytes) return;
    std::vector<std::string>& words = shown.emplace_back(Shown{&spec, database}).words;
    for (size_t at = 0; at < args.size() && shown_bytes < limits::kShownScriptBytes; ++at)
      shown_bytes +=
          sizeof(std::string) + words.emplace_back(args[at].substr(0, limits::kShownScriptBytes - shown_bytes)).size();
  }

  void clear() {
    counts.clear();
    shown = std::vector<Shown>();
    shown_bytes = 0;
  }
};

}  // namespace mneme::kv
