// Parses the TOML of configuration, scenario and case files, within limits.
//
// toml++ recurses once per level of nesting, takes about 100 bytes per value, and quadratic time in the number of
// tables. So a scan of the text checks the limits first. text_file.h limits the size.
#pragma once

#include <toml++/toml.h>

#include <string>
#include <string_view>

#include "core/base/error.h"

namespace mneme::cmd {

// Each part of a table header or of a dotted key is a level, and so is each list: `a.b = [1]` under [t] has four.
inline constexpr size_t kMaxTomlDepth = 64;
inline constexpr size_t kMaxTomlKeys = 20'000;       // each part of a header or of a dotted key counts
inline constexpr size_t kMaxTomlKeyBytes = 1024;     // The limit for one part of a key.
inline constexpr size_t kMaxTomlValues = 1'500'000;  // in all lists together

// `text` comes from read_text(). Comments may have any encoding. Fails with kInvalid and "WHERE:LINE: the mistake".
Result<toml::table> parse_toml(std::string_view where, std::string text);

// Returns `text` as a TOML string, in quotes. Bytes that are not UTF-8 become '?'.
std::string toml_string(std::string_view text);

}  // namespace mneme::cmd
