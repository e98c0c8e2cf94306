// Checks values that arrive in their stored form, and converts the times in them between log time and Unix time.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "core/kv/collection_view.h"

namespace mneme::kv {

// Whether the commands of the type can work with this string or field.
[[nodiscard]] bool is_well_formed(Kind kind, std::string_view string);
[[nodiscard]] bool is_well_formed(Type type, FieldView field);

// Adds `by_ms` to an expiry. 0 (never) stays; any other result is from 1 to INT64_MAX.
[[nodiscard]] int64_t shifted_expiry(int64_t expire_at_ms, int64_t by_ms);
// The value of the field, with `by_ms` added to its time. Only consumers and pending entries of streams have a time.
// The result is in `field` or in `buffer`.
[[nodiscard]] std::string_view shifted_value(Type type, FieldView field, int64_t by_ms, std::string& buffer);

// A restored collection may have so many times the usual limit, because a command that begins below the limit may end
// above it, and a full stream still delivers its entries.
inline constexpr uint64_t kRestoredExcess = 2;

}  // namespace mneme::kv
