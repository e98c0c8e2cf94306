// Reads the optional first line of a script: `#!lua flags=no-writes,allow-stale`.
#pragma once

#include <expected>

#include "core/script/interpreter.h"

namespace mneme::script {

// Removes the line from `source`, except its end, so line numbers stay the same. An error is the text of a reply.
std::expected<Traits, std::string> take_shebang(std::string_view& source, Dialect dialect = Dialect::kValkey);

// The NAME in the first line of a library, `#!lua name=NAME`. An error is the text of a reply.
std::expected<std::string_view, std::string> name_of_library(std::string_view source);

// For libraries and functions.
[[nodiscard]] bool is_valid_name(std::string_view name);
inline constexpr const char* kInvalidName =
    "Library names can only contain letters, numbers, or underscores(_) and must be at least one character long";

}  // namespace mneme::script
