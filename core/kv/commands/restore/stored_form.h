// Reads and checks values in their stored form, and converts the times in them from one clock to another.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "core/kv/stored/value_reader.h"
#include "core/kv/table/collection_view.h"

namespace mneme::kv {

// Whether the commands of the type can work with this string or field.
[[nodiscard]] bool is_well_formed(Kind kind, std::string_view string);
[[nodiscard]] bool is_well_formed(Kind kind, FieldView field);

// A field of a timed hash travels with its deadline: 8 bytes, big-endian, before its value. 0: it has none.
struct TimedValue {
  int64_t deadline_ms = 0;
  std::string_view value;

  static TimedValue decode(std::string_view bytes);  // `bytes` must be the value of a well-formed field.
  std::string encoded() const;
};

// Visits the fields of any value but a string stored whole, until the visitor fails. Suspends, and uses `layers`, only
// if the value is large. Returns the error of the visitor or of ValueReader.
Result<void> visit_stored_form(const storage::Layers& layers, Space space, uint16_t slot, const Value& value,
                               storage::Pace& pace, const ValueReader::Visitor& visitor);

// Adds `by_ms` to an expiry. 0 (never) stays; any other result is from 1 to INT64_MAX.
[[nodiscard]] int64_t shifted_expiry(int64_t expire_at_ms, int64_t by_ms);
// The value of the field, with `by_ms` added to its time. Only timed hashes and the groups of streams have times.
// The result is in `field` or in `buffer`.
[[nodiscard]] std::string_view shifted_value(Kind kind, FieldView field, int64_t by_ms, std::string& buffer);

// The reply to MNEME.RESTORE KEY. Only with kYes has the key changed.
enum class KeyRestored : int8_t { kExpired = -1, kNo = 0, kYes = 1 };

// A restored collection may be this many times the usual limit, because a command that begins below the limit may end
// above it, and deliveries still add pending entries to a full stream.
inline constexpr uint64_t kRestoredExcess = 2;

}  // namespace mneme::kv
