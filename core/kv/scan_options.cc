#include "core/kv/scan_options.h"

#include "core/base/text.h"
#include "core/kv/errors.h"

namespace mneme::kv {

std::optional<uint64_t> parse_cursor(std::string_view text) {
  text = text.substr(0, text.find('\0'));
  if (text.empty()) return 0;
  const bool negative = text.starts_with('-');
  if (negative || text.starts_with('+')) text.remove_prefix(1);
  const auto number = whole_number<uint64_t>(text);
  return number && negative ? -*number : number;
}

std::optional<std::string_view> parse_scan_options(Args words, ScanOptions& options) {
  for (size_t i = 0; i < words.size(); i += 2) {
    while (!options.names_option.empty() && equals_ignoring_case(words[i], options.names_option)) {
      options.has_only_names = true;
      if (++i == words.size()) return {};
    }
    if (i + 1 == words.size()) return kSyntaxError;
    if (equals_ignoring_case(words[i], "count")) {
      auto number = parse_integer(words[i + 1]);
      if (!number) return kNotAnInteger;
      if (*number < 1) return kSyntaxError;
      options.count = *number;
    } else if (equals_ignoring_case(words[i], "match")) {
      options.pattern = words[i + 1];
    } else if (equals_ignoring_case(words[i], "type")) {
      options.type = words[i + 1];
    } else {
      return kSyntaxError;
    }
  }
  return {};
}

}  // namespace mneme::kv
