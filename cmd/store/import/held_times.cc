#include "cmd/store/import/held_times.h"

#include <fmt/format.h>

#include "cmd/common/common.h"
#include "core/base/printable.h"
#include "core/base/text.h"
#include "core/kv/text.h"

namespace mneme::cmd::importing {

namespace {

constexpr int64_t kYearMs = int64_t{365} * 86'400'000;
constexpr int64_t kHoldMs = 6200 * kYearMs;
constexpr int64_t kLatestHeldMs = 500 * kYearMs;
constexpr int64_t kEarliestHeldMs = kHoldMs - kYearMs;  // the wall clocks of leaders may differ
static_assert(kHoldMs + kLatestHeldMs < limits::kMaxTimeMs);

constexpr std::string_view kReleaseScript =
    R"(local from, to, by = tonumber(ARGV[1]), tonumber(ARGV[2]), tonumber(ARGV[3])
local released = 0
for _, key in ipairs(KEYS) do
  local at = redis.call('pexpiretime', key)
  if at >= from and at < to then released = released + redis.call('pexpireat', key, string.format('%d', at - by)) end
end
return released)";

bool is_one_of(std::string_view word, std::initializer_list<std::string_view> names) {
  return std::ranges::any_of(names, [&](std::string_view name) { return equals_ignoring_case(word, name); });
}

// `word`: a time or a duration. `name`: of its command or option, which begins with P for milliseconds.
void hold_word(std::string& word, std::string_view name) {
  const int64_t unit_ms = to_lower(name[0]) == 'p' ? 1 : 1000;
  if (const auto number = kv::parse_integer(word); number && *number < kLatestHeldMs / unit_ms)
    word = std::to_string(std::max<int64_t>(*number, 0) + kHoldMs / unit_ms);
}

// One script for each shard, so none needs a loan. Returns how many keys were held.
Result<int64_t> release_keys(Target& target, uint32_t database, std::span<const protocol::Reply> names) {
  std::map<GroupId, std::vector<std::string_view>> by_shard;
  for (const protocol::Reply& name : names) by_shard[target.map().owner_of_key(name.text)].push_back(name.text);
  const std::string terms[] = {std::to_string(kEarliestHeldMs), std::to_string(kHoldMs + kLatestHeldMs),
                               std::to_string(kHoldMs)};
  Commands commands;
  for (auto& [shard, words] : by_shard) {
    const std::string count = std::to_string(words.size());
    words.insert(words.begin(), {"EVAL", kReleaseScript, count});
    std::ranges::copy(terms, std::back_inserter(words));
    commands.add(words);
  }
  int64_t released = 0;
  for (const protocol::Reply& reply : TRY(target.exchange(database, commands))) {
    if (is_error(reply)) return fail(ErrorCode::kRefused, "the cluster answers: " + printable(reply.text));
    released += reply.integer;
  }
  return released;
}

Result<int64_t> release_in_pass(Target& target, int pass) {
  uint64_t visited = 0;
  int64_t released = 0;
  for (uint32_t database = 0; database < limits::kDatabases; ++database) {
    if (!TRY(target.has_keys(database))) continue;
    TRY(target.scan(database, [&](std::span<const protocol::Reply> names) -> Result<void> {
      log_progress(
          fmt::format("letting keys expire again: {} visited in pass {}", grouped(visited += names.size()), pass));
      released += TRY(release_keys(target, database, names));
      return {};
    }));
  }
  return released;
}

}  // namespace

int64_t held_time(int64_t ms) { return ms < kLatestHeldMs ? std::max<int64_t>(ms, 0) + kHoldMs : ms; }

int64_t released_time(int64_t ms) { return ms >= kEarliestHeldMs && ms < kHoldMs + kLatestHeldMs ? ms - kHoldMs : ms; }

void hold_times(Page& page) {
  for (DumpedKey& key : page.keys) key.ttl_ms = key.ttl_ms.transform(held_time);
}

void hold_time(std::vector<std::string>& command) {
  if (command.size() < 3) return;
  const std::string& name = command[0];
  if (is_one_of(name, {"expire", "expireat", "pexpire", "pexpireat", "setex", "psetex"})) hold_word(command[2], name);
  if (is_one_of(name, {"restore", "restore-asking"}) && command[2] != "0") hold_word(command[2], "px");
  if (!is_one_of(name, {"set", "msetex"})) return;
  const size_t options =
      is_one_of(name, {"set"}) ? 3 : 2 + 2 * static_cast<uint32_t>(kv::parse_integer(command[1]).value_or(0));
  for (size_t at = options; at + 1 < command.size(); ++at)
    if (is_one_of(command[at], {"ex", "px", "exat", "pxat"})) hold_word(command[at + 1], command[at]);
}

// A client may rename a key from before the cursor to behind it.
Result<void> release_times(Target& target) {
  for (int pass = 1;; ++pass)
    if (TRY(release_in_pass(target, pass)) == 0) return {};
}

}  // namespace mneme::cmd::importing
