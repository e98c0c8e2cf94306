// The timeout of blocking commands, such as BLPOP.
//
// The state machine never waits: it executes such a command as Redis does inside MULTI. If the reply is a null, the
// client's node waits for a change of the keys and sends the command again. After such a null, the log entry skips the
// later commands of that client (core/service/frontend/batched_pops.h).
#pragma once

#include <cstdint>
#include <expected>
#include <string_view>

namespace mneme::kv {

// Converts seconds, such as "0.5", to milliseconds, rounded up; 0 means for ever. The error is the text of a reply.
[[nodiscard]] std::expected<int64_t, std::string_view> parse_timeout(std::string_view text);

// Whether a canonical reply is a null, with which a blocking command says that there was nothing.
[[nodiscard]] inline bool is_null_reply(std::string_view reply) { return reply == "_\r\n" || reply == "*-1\r\n"; }

}  // namespace mneme::kv
