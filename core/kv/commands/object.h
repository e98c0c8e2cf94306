// What the client's node needs to complete the replies of OBJECT IDLETIME and OBJECT FREQ
// (core/service/frontend/key_uses.h). For a key that exists, a shard answers them with 0 and with kNoFrequency.
#pragma once

#include <string_view>

#include "core/kv/rows/command.h"

namespace mneme::kv {

inline bool shows_use(const CommandSpec& spec) { return spec.is(kShowsUse); }

// Valkey's errors.
inline constexpr std::string_view kNoFrequency =
    "ERR An LFU maxmemory policy is not selected, access frequency not tracked. Please note that when switching "
    "between policies at runtime LRU and LFU data will take some time to adjust.";
inline constexpr std::string_view kNoIdleTime =
    "ERR An LFU maxmemory policy is selected, idle time not tracked. Please note that when switching between policies "
    "at runtime LRU and LFU data will take some time to adjust.";

}  // namespace mneme::kv
