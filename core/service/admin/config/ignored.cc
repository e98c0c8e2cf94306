#include "core/service/admin/config/ignored.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <ranges>
#include <utility>

#include "core/base/size.h"
#include "core/base/text.h"
#include "core/kv/rows/text.h"
#include "core/service/admin/config/commands.h"
#include "core/service/server/server.h"

namespace mneme::node {

namespace {

// Each of these checks a value as Valkey 9.1 does, and returns it as CONFIG GET shows it.

template <int64_t kLowest, int64_t kHighest>
Result<std::string> integer_between(std::string_view value) {
  const auto number = parse_integer(value);
  if (!number) return fail(ErrorCode::kInvalid, "argument couldn't be parsed into an integer");
  if (*number < kLowest || *number > kHighest)
    return fail(ErrorCode::kInvalid, fmt::format("argument must be between {} and {} inclusive", kLowest, kHighest));
  return std::to_string(*number);
}
constexpr auto kAnyCount = integer_between<0, INT64_MAX>;
constexpr auto kSmallCount = integer_between<0, INT32_MAX>;

Result<std::string> timer_rate(std::string_view value) {
  constexpr int64_t kMaxPerSecond = 500;
  TRY(kSmallCount(value));
  return std::to_string(std::clamp<int64_t>(parse_integer(value).value_or(0), 1, kMaxPerSecond));
}

Result<std::string> memory_value(std::string_view value) {
  const auto bytes = parse_size(value);
  if (!bytes) return fail(ErrorCode::kInvalid, "argument must be a memory value");
  return std::to_string(*bytes);
}

Result<std::string> word_among(std::string_view value, std::initializer_list<std::string_view> words) {
  for (const std::string_view word : words)
    if (equals_ignoring_case(value, word)) return std::string(word);
  return fail(ErrorCode::kInvalid, fmt::format("argument(s) must be one of the following: {}", fmt::join(words, ", ")));
}

Result<std::string> yes_or_no_value(std::string_view value) {
  if (auto word = word_among(value, {"yes", "no"})) return word;
  return fail(ErrorCode::kInvalid, "argument must be 'yes' or 'no'");
}
Result<std::string> version_check(std::string_view value) { return word_among(value, {"strict", "relaxed"}); }
Result<std::string> payload_check(std::string_view value) { return word_among(value, {"no", "yes", "clients"}); }

// Pairs of seconds and changes.
Result<std::string> save_points(std::string_view value) {
  constexpr size_t kMaxBytes = 256;
  bool is_valid = value.size() <= kMaxBytes;
  size_t words = 0;
  for (const auto word : std::views::split(value, ' ')) {
    const int64_t lowest = words++ % 2 == 0 ? 1 : 0;
    is_valid = is_valid && parse_integer(std::string_view(word.begin(), word.end())).value_or(-1) >= lowest;
  }
  if (!is_valid || words % 2 != 0) return fail(ErrorCode::kInvalid, "Invalid save parameters");
  return std::string(value);
}

struct IgnoredSetting {
  std::string_view name;
  std::string_view initial;
  Result<std::string> (*check)(std::string_view value);
  std::string_view old_name = {};  // The name in Redis 6.
};

constexpr IgnoredSetting kIgnoredSettings[] = {
    {"busy-reply-threshold", "5000", kAnyCount, "lua-time-limit"},
    {"hash-max-listpack-entries", "128", kAnyCount, "hash-max-ziplist-entries"},
    {"hash-max-listpack-value", "64", memory_value, "hash-max-ziplist-value"},
    {"hll-sparse-max-bytes", "3000", memory_value},
    {"hz", "10", timer_rate},
    {"lazyfree-lazy-eviction", "yes", yes_or_no_value},
    {"lazyfree-lazy-expire", "yes", yes_or_no_value},
    {"lazyfree-lazy-server-del", "yes", yes_or_no_value},
    {"lazyfree-lazy-user-del", "yes", yes_or_no_value},
    {"lazyfree-lazy-user-flush", "yes", yes_or_no_value},
    {"list-compress-depth", "0", kSmallCount},
    {"list-max-listpack-size", "-2", integer_between<INT32_MIN, INT32_MAX>, "list-max-ziplist-size"},
    {"min-string-size-avoid-copy-reply", "16384", kSmallCount},
    {"rdb-version-check", "relaxed", version_check},
    {"sanitize-dump-payload", "yes", payload_check},
    {"save", "", save_points},
    {"set-max-intset-entries", "512", kAnyCount},
    {"set-max-listpack-entries", "128", kAnyCount},
    {"set-max-listpack-value", "64", kAnyCount},
    {"stream-node-max-bytes", "4096", memory_value},
    {"stream-node-max-entries", "100", kAnyCount},
    {"zset-max-listpack-entries", "128", kAnyCount, "zset-max-ziplist-entries"},
    {"zset-max-listpack-value", "64", memory_value, "zset-max-ziplist-value"},
};

template <size_t at>
std::string get_ignored(const Server& server) {
  const auto changed = server.ignored_settings.find(kIgnoredSettings[at].name);
  return changed != server.ignored_settings.end() ? changed->second : std::string(kIgnoredSettings[at].initial);
}

template <size_t at>
std::optional<std::string> set_ignored(std::string_view value, LiveSettings& next) {
  const Result<std::string> checked = kIgnoredSettings[at].check(value);
  if (!checked) return checked.error().message;
  next.ignored[kIgnoredSettings[at].name] = *checked;
  return std::nullopt;
}

}  // namespace

std::vector<options::Setting> ignored_settings() {
  return []<size_t... at>(std::index_sequence<at...>) {
    std::vector<options::Setting> all{{kIgnoredSettings[at].name, get_ignored<at>, set_ignored<at>}...,
                                      {kIgnoredSettings[at].old_name, get_ignored<at>, set_ignored<at>}...};
    std::erase_if(all, [](const options::Setting& one) { return one.name.empty(); });
    return all;
  }(std::make_index_sequence<std::size(kIgnoredSettings)>());
}

}  // namespace mneme::node
