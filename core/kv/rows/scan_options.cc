#include "core/kv/rows/scan_options.h"

#include "core/base/text.h"
#include "core/kv/replies/errors.h"
#include "core/protocol/reply.h"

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

std::optional<std::string_view> RangeOptions::parse(Args args) {
  start = args[1];
  end = args[2];
  for (size_t i = 3; i < args.size(); ++i) {
    if (equals_ignoring_case(args[i], "prefix")) {
      is_prefix = true;
    } else if (equals_ignoring_case(args[i], "limit") && i + 1 < args.size()) {
      const auto number = parse_integer(args[++i]);
      if (!number) return kNotAnInteger;
      if (*number < 0) return "ERR value is out of range, must be positive";
      limit = *number;
    } else {
      return kSyntaxError;
    }
  }
  return {};
}

std::optional<ScanReply> ScanReply::parse(std::string_view reply) {
  const auto take_line = [&reply] {
    const std::string_view line = reply.substr(0, reply.find('\r'));
    reply.remove_prefix(std::min(line.size() + 2, reply.size()));
    return line;
  };
  if (take_line() != "*2" || !take_line().starts_with('$')) return std::nullopt;
  const std::string_view cursor = take_line();
  const std::string_view header = take_line();
  const std::optional<int64_t> count = header.starts_with('*') ? parse_integer(header.substr(1)) : std::nullopt;
  if (count.value_or(-1) < 0) return std::nullopt;
  return ScanReply{cursor, static_cast<size_t>(*count), reply};
}

void ScanReply::put(std::string& out) const {
  protocol::put_array(out, 2);
  protocol::put_bulk(out, cursor);
  protocol::put_array(out, count);
  out += keys;
}

}  // namespace mneme::kv
