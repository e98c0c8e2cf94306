// Helpers for the commands that name a database.
#pragma once

#include "core/kv/table/reading.h"

namespace mneme::kv {

// Returns nullopt and appends an error reply if there is no such database.
[[nodiscard]] std::optional<uint8_t> parse_database(std::string_view text, std::string& out, size_t databases);
[[nodiscard]] bool exists_in(Store& store, uint8_t database, std::string_view key);
inline constexpr std::string_view kSameObjects = "ERR source and destination objects are the same";

}  // namespace mneme::kv
