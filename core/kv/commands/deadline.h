// Converts the times in commands, such as SET EX and PEXPIREAT, to the log time at which a key expires.
#pragma once

#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>

#include "core/base/text.h"
#include "core/kv/table/reading.h"
#include "core/kv/table/store.h"
#include "core/protocol/reply.h"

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

enum class TimeForm : uint8_t { kLeftSeconds, kLeftMs, kAtSeconds, kAtMs };

// Converts an expiry in log time to the number with which TTL and its relatives reply; -1 for never.
inline int64_t shown_expiry(int64_t expire_at_ms, TimeForm form, const Reading& reading) {
  if (expire_at_ms == 0) return -1;
  expire_at_ms = reading.store.clock.true_time(expire_at_ms);
  const bool is_absolute = form == TimeForm::kAtSeconds || form == TimeForm::kAtMs;
  int64_t ms = std::max<int64_t>(expire_at_ms - reading.now_ms, 0);
  if (is_absolute && __builtin_add_overflow(expire_at_ms, reading.store.wall_minus_log_ms(), &ms)) ms = INT64_MAX;
  return form == TimeForm::kLeftMs || form == TimeForm::kAtMs ? ms : ms / 1000 + (ms % 1000 >= 500 ? 1 : 0);
}

struct ExpireConditions {
  bool if_none = false;     // NX: the key has no expiry
  bool if_some = false;     // XX: the key has an expiry
  bool if_later = false;    // GT: the new expiry is later
  bool if_earlier = false;  // LT: the new expiry is earlier

  // Whether the expiry may change from `current` to `wanted`. `current` 0 means never, which is later than any time.
  bool allow(int64_t current, int64_t wanted) const {
    if (if_none && current != 0) return false;
    if (if_some && current == 0) return false;
    if (if_later && (current == 0 || wanted <= current)) return false;
    return !(if_earlier && current != 0 && wanted >= current);
  }
};

// Parses NX, XX, GT and LT. Returns false and appends an error reply if the words are invalid.
inline bool parse_conditions(Args words, ExpireConditions& c, std::string& out) {
  for (std::string_view word : words) {
    if (equals_ignoring_case(word, "nx")) {
      c.if_none = true;
    } else if (equals_ignoring_case(word, "xx")) {
      c.if_some = true;
    } else if (equals_ignoring_case(word, "gt")) {
      c.if_later = true;
    } else if (equals_ignoring_case(word, "lt")) {
      c.if_earlier = true;
    } else {
      out += "-ERR Unsupported option ";
      for (char ch : word) {
        if (ch == '\0') break;
        out += ch == '\r' || ch == '\n' ? ' ' : ch;
      }
      out += "\r\n";
      return false;
    }
  }
  if (c.if_none && (c.if_some || c.if_later || c.if_earlier)) {
    protocol::put_error(out, "ERR NX and XX, GT or LT options at the same time are not compatible");
    return false;
  }
  if (c.if_later && c.if_earlier) {
    protocol::put_error(out, "ERR GT and LT options at the same time are not compatible");
    return false;
  }
  return true;
}

}  // namespace mneme::kv
