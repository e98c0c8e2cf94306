// Replaces the times in a source's commands and payloads with held times (core/kv/state/held_time.h). ../held_times.h
// releases them.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "core/base/error.h"
#include "core/kv/state/held_time.h"

namespace mneme::cmd::importing {

using kv::held_time;
using kv::released_time;

// Holds the time in a command that has Mneme's syntax. Returns whether it may give fields a time to live.
bool hold_time(std::vector<std::string>& command);

// These two take a payload of DUMP. hold_fields() passes the new payload on in chunks, some of which are empty.
[[nodiscard]] bool has_timed_fields(std::string_view payload);
Result<void> hold_fields(std::string_view payload, const std::function<Result<void>(std::string_view chunk)>& take);

}  // namespace mneme::cmd::importing
