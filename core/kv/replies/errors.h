// Error replies that more than one file sends. Texts that Redis has too are those of Redis 7.0.
#pragma once

#include <fmt/format.h>

#include <string>
#include <string_view>

#include "core/protocol/reply.h"
#include "core/store/ids.h"
#include "core/store/limits.h"

namespace mneme::kv {

inline constexpr std::string_view kSyntaxError = "ERR syntax error";
inline constexpr std::string_view kNotAnInteger = "ERR value is not an integer or out of range";
inline constexpr std::string_view kWrongType = "WRONGTYPE Operation against a key holding the wrong kind of value";
inline constexpr std::string_view kOverflow = "ERR increment or decrement would overflow";
inline constexpr std::string_view kNotAFloat = "ERR value is not a valid float";
inline constexpr std::string_view kNotFinite = "ERR increment would produce NaN or Infinity";
inline constexpr std::string_view kOutOfMemory = "OOM command not allowed when used memory > 'maxmemory'.";
// Begins with OOM, because clients know that prefix to mean that nothing was executed.
inline constexpr std::string_view kDiskIsFull =
    "OOM disk full: a node of this shard is nearly out of space; reads and deletions still work";
inline constexpr std::string_view kStringTooLong = "ERR string exceeds maximum allowed size (proto-max-bulk-len)";
inline constexpr std::string_view kKeyTooLong = "ERR key exceeds maximum allowed size of 65535 bytes";
static_assert(limits::kMaxKeyBytes == 65535);
inline constexpr std::string_view kReplyTooLong = "ERR reply exceeds maximum allowed size, ask for less at once";
// Replaces the long reply of a write, if the replies before it have twice the allowed size.
inline constexpr std::string_view kReplyDropped = "ERR replies exceed maximum allowed size; the command was executed";
constexpr bool drops_reply(size_t earlier_bytes, size_t bytes, size_t allowed) {
  return earlier_bytes > 2 * allowed && bytes > limits::kKiB;
}
inline constexpr std::string_view kPatternTooSlow = "ERR pattern exceeds 256 steps for each byte; use a shorter one";
inline constexpr std::string_view kNotInTransaction = "ERR Command not allowed inside a transaction";
inline constexpr std::string_view kWrongArityFromScript = "ERR Wrong number of args calling command from script";
inline constexpr std::string_view kUnknownFromScript = "ERR Unknown command called from script";
inline constexpr std::string_view kNotFromScript = "ERR This Redis command is not allowed from script";
inline constexpr std::string_view kCrossSlot = "CROSSSLOT Keys in request don't hash to the same slot";
inline constexpr std::string_view kNotServed = "CLUSTERDOWN Hash slot not served";

inline void put_arity_error(std::string& out, std::string_view command) {
  ((out += "-ERR wrong number of arguments for '") += command) += "' command\r\n";
}

}  // namespace mneme::kv
