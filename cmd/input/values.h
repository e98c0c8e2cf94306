// Parses the values of flags, configuration keys and environment variables as people type them: numbers, seeds,
// durations, sizes, lists and addresses. Blanks and line breaks around a value do not count, and no number is octal.
// All errors are kInvalid.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/error.h"
#include "core/base/text.h"
#include "core/env/network.h"

namespace mneme::cmd {

// Turns " 0300" into "300" and "-07" into "-7". Other text only loses the blanks around it.
std::string without_leading_zeros(std::string_view text);

// Seeds from `first` to `last`, both included. Written "7" or "1..200".
struct SeedRange {
  uint64_t first = 1;
  uint64_t last = 200;
  uint64_t count() const { return last - first + 1; }
};
Result<SeedRange> parse_seeds(std::string_view text);

// Parses numbers with units, such as "500ms", "28.5 s", "5 minutes", "2h" or "1m30s". Returns nanoseconds.
Result<int64_t> parse_duration(std::string_view text);

// The sizes that a flag takes, in bytes.
struct SizeRule {
  uint64_t bare_unit = 1;  // The unit of a number that has none: 1 or limits::kMiB.
  uint64_t lowest = 0;
  uint64_t highest = 0;
};
// Like parse_size(), within bounds. If a number without a unit is out of bounds, the error names the flag's unit.
Result<uint64_t> parse_size_within(std::string_view text, const SizeRule& rule);
// True if `text` is a number without a unit.
bool is_bare_number(std::string_view text);
// Formats bytes in the largest binary unit, with at most one decimal: "512 TiB", "1.5 GiB", "100 bytes".
std::string format_size(uint64_t bytes);

// Returns the items of a list that came as one or several arguments. Commas, semicolons, blanks and line breaks
// separate items. Blanks around '=', quotes around an item and brackets around an argument do not count:
//
//   1=a:1,2=b:2      1 = a:1, 2 = b:2,      ["1=a:1", "2=b:2"]
std::vector<std::string> split_list(const std::vector<std::string>& arguments);

// Returns a host name or IP address. Refuses text that cannot be one, and numbers that the resolver reads as octal.
Result<std::string> parse_host(std::string_view text);
// Parses HOST:PORT. An error message begins with `flag`.
Result<env::Address> parse_address_of(const char* flag, std::string_view text);

}  // namespace mneme::cmd
