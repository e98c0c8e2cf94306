// Converts the times in commands, such as SET EX and PEXPIREAT, to the log time at which a key expires.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "core/base/text.h"
#include "core/kv/store.h"

namespace mneme::kv {

enum class Unit : uint8_t { kSeconds, kMs };

inline void put_expire_error(std::string& out, std::string_view command) {
  out += "-ERR invalid expire time in '";
  for (char c : command) out += to_lower(c);
  out += "' command\r\n";
}

// Converts `ms`, a time to live or (if `absolute`) a Unix time, to the log time at which the key expires. False if the
// result overflows.
inline bool to_deadline(int64_t& ms, Unit unit, bool absolute, const Store& store) {
  return !__builtin_mul_overflow(ms, unit == Unit::kSeconds ? 1000 : 1, &ms) &&
         !__builtin_add_overflow(ms, absolute ? -store.wall_minus_log_ms() : store.log_time_ms(), &ms);
}

}  // namespace mneme::kv
