// The timeout of blocking commands, such as BLPOP.
//
// The state machine never waits: it executes such a command as Redis does inside MULTI. If the reply is a null, the
// client's node waits for a change of the keys and sends the command again.
#pragma once

#include <cstdint>
#include <expected>
#include <string_view>

namespace mneme::kv {

// Converts seconds, such as "0.5", to milliseconds, rounded up; 0 means for ever. Otherwise the text of an error reply.
[[nodiscard]] std::expected<int64_t, std::string_view> parse_timeout(std::string_view text);

}  // namespace mneme::kv
