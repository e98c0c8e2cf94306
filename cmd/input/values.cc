#include "cmd/input/values.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>

#include "core/base/printable.h"
#include "core/base/size.h"
#include "core/base/text.h"
#include "core/base/units.h"

namespace mneme::cmd {

namespace {

constexpr std::string_view kDigits = "0123456789";

Result<uint64_t> parse_seed(std::string_view text, std::string_view advice) {
  if (const auto seed = whole_number<uint64_t>(without_blanks(text))) return *seed;
  return fail(ErrorCode::kInvalid, fmt::format("'{}' is not a seed; write {} such as 1..200", text, advice));
}

// Removes the first `length` bytes from `text`, or all if there are fewer, and returns them.
std::string_view take_prefix(std::string_view& text, size_t length) {
  const std::string_view prefix = text.substr(0, length);
  text.remove_prefix(prefix.size());
  return prefix;
}

std::optional<int64_t> nanoseconds_of_unit(std::string_view unit) {
  constexpr int64_t kSecond = 1'000'000'000;
  constexpr std::pair<std::string_view, int64_t> kUnits[] = {
      {"us µs usec microsecond microseconds", 1'000}, {"ms msec millisecond milliseconds", 1'000'000},
      {"s sec secs second seconds", kSecond},         {"m min mins minute minutes", 60 * kSecond},
      {"h hr hrs hour hours", 3600 * kSecond},        {"d day days", 86'400 * kSecond}};
  for (auto [names, nanoseconds] : kUnits)
    for (; !names.empty(); take_prefix(names, 1))
      if (equals_ignoring_case(unit, take_prefix(names, names.find(' ')))) return nanoseconds;
  return std::nullopt;
}

struct DurationPart {
  __int128 nanoseconds;
  int64_t unit;  // in nanoseconds
};

// Removes one number and its unit from the start of `text`.
std::optional<DurationPart> take_duration_part(std::string_view& text) {
  constexpr size_t kMaxDecimals = 6;
  const auto whole = whole_number<uint64_t>(take_prefix(text, text.find_first_not_of(kDigits)));
  std::string_view decimals = "0";
  if (text.starts_with('.')) {
    text.remove_prefix(1);
    decimals = take_prefix(text, text.find_first_not_of(kDigits));
  }
  const auto fraction = whole_number<uint64_t>(decimals);
  const auto unit = nanoseconds_of_unit(without_blanks(take_prefix(text, text.find_first_of(kDigits))));
  if (!whole || !fraction || decimals.size() > kMaxDecimals || !unit) return std::nullopt;
  __int128 part = static_cast<__int128>(*fraction) * *unit;
  for (size_t i = 0; i < decimals.size(); ++i) part /= 10;
  return DurationPart{static_cast<__int128>(*whole) * *unit + part, *unit};
}

std::optional<uint64_t> hexadecimal_number(std::string_view text) {
  return text.starts_with("0x") || text.starts_with("0X") ? whole_number<uint64_t>(text.substr(2), 16) : std::nullopt;
}

// Removes `open` and `close` if `text` has them at its ends.
std::string_view unwrapped(std::string_view text, char open, char close) {
  return text.size() >= 2 && text.front() == open && text.back() == close ? text.substr(1, text.size() - 2) : text;
}

}  // namespace

std::string without_leading_zeros(std::string_view text) {
  text = without_blanks(text);
  const std::string sign(take_prefix(text, text.starts_with('-') || text.starts_with('+') ? 1 : 0));
  while (text.size() > 1 && text[0] == '0' && is_digit(text[1])) text.remove_prefix(1);
  return sign + std::string(text);
}

Result<SeedRange> parse_seeds(std::string_view text) {
  const size_t dots = text.find("..");
  if (dots == std::string_view::npos) {
    const uint64_t seed = TRY(parse_seed(text, "a number, or a range"));
    return SeedRange{seed, seed};
  }
  SeedRange range;
  range.first = TRY(parse_seed(text.substr(0, dots), "a range"));
  range.last = TRY(parse_seed(text.substr(dots + 2), "a range"));
  if (range.last < range.first)
    return fail(ErrorCode::kInvalid, fmt::format("the seed range {} is empty; write the smaller seed first", text));
  return range;
}

Result<int64_t> parse_duration(std::string_view text) {
  constexpr int64_t kLongestNs = INT64_MAX / 2;  // leaves room to add the time of a clock
  std::string_view rest = without_blanks(text);
  __int128 sum = 0;
  for (int64_t last_unit = INT64_MAX;;) {
    const std::optional<DurationPart> part = take_duration_part(rest);
    if (!part || part->unit >= last_unit || sum + part->nanoseconds > kLongestNs) break;
    sum += part->nanoseconds;
    last_unit = part->unit;
    if (rest.empty()) return static_cast<int64_t>(sum);
  }
  return fail(ErrorCode::kInvalid,
              fmt::format("'{}' is not a duration; write a number and ms, s, m or h, such as 60s", text));
}

bool is_bare_number(std::string_view text) {
  text = without_blanks(text);
  return !text.empty() && (is_digit(text.back()) || hexadecimal_number(text));
}

std::string format_size(uint64_t bytes) {
  constexpr std::string_view kNames[] = {"bytes", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"};
  size_t power = 0;
  while (power + 1 < std::size(kNames) && bytes >> (10 * (power + 1)) != 0) ++power;
  const auto tenths = static_cast<uint64_t>(static_cast<unsigned __int128>(bytes) * 10 >> (10 * power));
  if (tenths % 10 == 0) return fmt::format("{} {}", tenths / 10, kNames[power]);
  return fmt::format("{}.{} {}", tenths / 10, tenths % 10, kNames[power]);
}

Result<uint64_t> parse_size_within(std::string_view text, const SizeRule& rule) {
  text = without_blanks(text);
  std::string decimal(text.substr(text.starts_with('+') ? 1 : 0));
  if (const auto number = hexadecimal_number(decimal)) decimal = std::to_string(*number);
  const uint64_t bytes = TRY(parse_size(decimal, rule.bare_unit));
  if (bytes >= rule.lowest && bytes <= rule.highest) return bytes;
  std::string error_message =
      fmt::format("{} is not from {} to {}", text, format_size(rule.lowest), format_size(rule.highest));
  if (is_bare_number(text))
    error_message += fmt::format(": a number without a unit counts {}; write a unit, as in 64mb",
                                 rule.bare_unit == 1 ? "bytes" : "MiB");
  return fail(ErrorCode::kInvalid, std::move(error_message));
}

std::vector<std::string> split_list(const std::vector<std::string>& arguments) {
  constexpr std::string_view kSeparators = ",; \t\r\n";
  std::vector<std::string> items;
  bool after_comma = true;
  for (const std::string& argument : arguments) {
    std::string_view rest = unwrapped(without_blanks(argument), '[', ']');
    for (;;) {
      after_comma |= !without_blanks(take_prefix(rest, rest.find_first_not_of(kSeparators))).empty();
      if (rest.empty()) break;
      const std::string_view word = take_prefix(rest, rest.find_first_of(kSeparators));
      if (after_comma || !(items.back().ends_with('=') || word.starts_with('='))) items.emplace_back();
      items.back() += word;
      after_comma = false;
    }
  }
  for (std::string& item : items) item = std::string(unwrapped(unwrapped(item, '"', '"'), '\'', '\''));
  return items;
}

Result<std::string> parse_host(std::string_view text) {
  const std::string_view host = unwrapped(without_blanks(text), '[', ']');
  if (host.find_first_of(" ,\"'") != std::string_view::npos || printable(host) != host)
    return fail(ErrorCode::kInvalid,
                fmt::format("'{}' is not a host: it has a blank, a comma, a quote or a control character", host));
  if (host.find_first_not_of("0123456789.") != std::string_view::npos) return std::string(host);
  // inet_aton(3) reads 010 as 8. Up to 007 the octal and the decimal value are equal.
  for (std::string_view rest = host; !rest.empty(); take_prefix(rest, 1))
    if (const std::string_view part = take_prefix(rest, rest.find('.'));
        part.starts_with('0') && whole_number<uint64_t>(part) >= uint64_t{8})
      return fail(
          ErrorCode::kInvalid,
          fmt::format("the system reads the {} in {} as an octal number; leave out the leading zeros", part, host));
  return std::string(host);
}

Result<env::Address> parse_address_of(const char* flag, std::string_view text) {
  const auto refused = [flag](std::string_view error_message) {
    return fail(ErrorCode::kInvalid, fmt::format("{}: {}", flag, error_message));
  };
  text = without_blanks(text);
  if (text.contains("://")) return refused(fmt::format("'{}' is a URL; write only HOST:PORT", text));
  auto address = env::parse_address(text);
  if (!address) return refused(address.error().message);
  auto host = parse_host(address->host);
  if (!host) return refused(host.error().message);
  return env::Address{std::move(*host), address->port};
}

}  // namespace mneme::cmd
