#include "cmd/store/import/held_times.h"

#include <fmt/format.h>

#include "cmd/common/messages.h"
#include "cmd/common/text_layout.h"
#include "core/base/printable.h"
#include "core/base/text.h"

namespace mneme::cmd::importing {

namespace {

// Both scripts return how many times were held, and what is left to visit.
constexpr std::string_view kReleaseKeys =
    R"(local from, to, by = tonumber(ARGV[1]), tonumber(ARGV[2]), tonumber(ARGV[3])
local released, hashes = 0, {}
for _, key in ipairs(KEYS) do
  local at = redis.call('pexpiretime', key)
  if at >= from and at < to then released = released + redis.call('pexpireat', key, string.format('%d', at - by)) end
  if ARGV[4] == 'fields' and redis.call('type', key).ok == 'hash' then hashes[#hashes + 1] = {key, '0'} end
end
return {released, hashes})";
constexpr std::string_view kReleaseFields =
    R"(local from, to, by, key = tonumber(ARGV[1]), tonumber(ARGV[2]), tonumber(ARGV[3]), KEYS[1]
if redis.call('type', key).ok ~= 'hash' then return {0, {}} end
local released, page = 0, redis.call('hscan', key, ARGV[4], 'count', 1000, 'novalues')
for _, field in ipairs(page[2]) do
  local at = redis.call('hpexpiretime', key, 'fields', 1, field)[1]
  if at >= from and at < to then
    redis.call('hpexpireat', key, string.format('%d', math.max(at - by, 0)), 'fields', 1, field)
    released = released + 1
  end
end
return {released, page[1] == '0' and {} or {{key, page[1]}}})";

void add_release(Commands& out, std::string_view script, std::vector<std::string_view> keys, std::string_view last) {
  const std::string numbers[] = {std::to_string(keys.size()), std::to_string(kv::kEarliestHeldMs),
                                 std::to_string(kv::kHoldMs + kv::kLatestHeldMs), std::to_string(kv::kHoldMs)};
  keys.insert(keys.begin(), {"EVAL", script, numbers[0]});
  keys.insert(keys.end(), {numbers[1], numbers[2], numbers[3], last});
  out.add(keys);
}

// Sends one script to each shard, so none is a cross-shard transaction. Returns how many times were held.
Result<int64_t> release_keys(Target& target, uint32_t database, std::span<const protocol::Reply> names,
                             bool of_fields) {
  std::map<GroupId, std::vector<std::string_view>> by_shard;
  for (const protocol::Reply& name : names) by_shard[target.map().owner_of_key(name.text)].push_back(name.text);
  Commands commands;
  for (const auto& [shard, keys] : by_shard) add_release(commands, kReleaseKeys, keys, of_fields ? "fields" : "");
  int64_t released = 0;
  while (commands.count > 0) {
    const std::vector<protocol::Reply> replies = TRY(target.exchange(database, std::exchange(commands, {})));
    for (const protocol::Reply& reply : replies) {
      if (reply.elements.size() != 2) return fail(ErrorCode::kRefused, "the cluster answers: " + printable(reply.text));
      released += reply.elements[0].integer;
      for (const protocol::Reply& hash : reply.elements[1].elements)
        if (hash.elements.size() == 2)
          add_release(commands, kReleaseFields, {hash.elements[0].text}, hash.elements[1].text);
    }
  }
  return released;
}

}  // namespace

// A malformed payload stays as it is, so the Copier names its key.
Result<void> hold_times(Page& page, Account& account) {
  for (DumpedKey& key : page.keys) {
    key.ttl_ms = key.ttl_ms.transform(held_time);
    if (!has_timed_fields(key.payload()) || !key.check_checksum()) continue;
    account.has_held_fields = true;
    DumpedKey held{.name = key.name, .ttl_ms = key.ttl_ms};
    Result<void> made = hold_fields(key.payload(), [&](std::string_view chunk) {
      if (key.long_payload) key.long_payload->release();
      return held.append(chunk);
    });
    if (!made && made.error().code == ErrorCode::kIo) return made;
    TRY(held.finish());
    if (made) key = std::move(held);
  }
  return {};
}

Result<int64_t> release_times(Target& target, bool of_fields) {
  uint64_t visited = 0;
  int64_t released = 0;
  for (uint32_t database = 0; database < target.databases(); ++database) {
    TRY(target.scan(database, [&](std::span<const protocol::Reply> names) -> Result<void> {
      log_progress(fmt::format("letting keys expire again: {} visited", grouped(visited += names.size())));
      released += TRY(release_keys(target, database, names, of_fields));
      return {};
    }));
  }
  return released;
}

}  // namespace mneme::cmd::importing
