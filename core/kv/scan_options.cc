#include "core/kv/scan_options.h"

#include "core/kv/errors.h"

namespace mneme::kv {

std::optional<std::string_view> parse_scan_options(Args words, ScanOptions& options) {
  for (size_t i = 0; i < words.size(); i += 2) {
    if (i + 1 == words.size()) return kSyntaxError;
    if (equals_ignoring_case(words[i], "count")) {
      auto number = parse_integer(words[i + 1]);
      if (!number) return kNotAnInteger;
      if (*number < 1) return kSyntaxError;
      options.count = *number;
    } else if (equals_ignoring_case(words[i], "match")) {
      options.pattern = words[i + 1];
    } else if (equals_ignoring_case(words[i], "type")) {
      options.strings = equals_ignoring_case(words[i + 1], "string");
    } else {
      return kSyntaxError;
    }
  }
  return {};
}

}  // namespace mneme::kv
