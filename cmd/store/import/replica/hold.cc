#include "cmd/store/import/replica/hold.h"

#include <utility>

#include "cmd/store/import/replica/write.h"
#include "core/base/bytes.h"
#include "core/kv/commands/dump/checksum.h"
#include "core/kv/commands/dump/primitives.h"

namespace mneme::cmd::importing {

namespace {

// `word` is a time or a duration. `name` is its command or option, which begins with P for milliseconds.
void hold_word(std::string& word, std::string_view name) {
  const int64_t unit_ms = to_lower(name[0]) == 'p' ? 1 : 1000;
  if (const auto number = parse_integer(word); number && *number < kv::kLatestHeldMs / unit_ms)
    word = std::to_string(std::max<int64_t>(*number, 0) + kv::kHoldMs / unit_ms);
}

void hold_options(std::vector<std::string>& command, size_t first) {
  for (size_t at = first; at + 1 < command.size() && !is_one_of(command[at], {"fields"}); ++at) {
    if (is_one_of(command[at], {"ex", "px", "exat", "pxat"})) hold_word(command[at + 1], command[at]);
    if (is_one_of(command[at], {"ifeq"})) ++at;
  }
}

// A malformed payload stays as it is, so the cluster refuses it.
bool hold_payload(std::string& payload) {
  if (!has_timed_fields(payload) || !kv::dump::check_checksum(payload)) return false;
  std::string held;
  const auto append = [&](std::string_view chunk) -> Result<void> {
    held += chunk;
    return {};
  };
  if (hold_fields(payload, append)) payload = std::move(held);
  return true;
}

}  // namespace

bool hold_time(std::vector<std::string>& command) {
  if (command.size() < 3) return false;
  const std::string_view name = command[0];
  if (is_one_of(name, {"hexpire", "hexpireat", "hpexpire", "hpexpireat"})) {
    hold_word(command[2], name.substr(1));
    return true;
  }
  if (is_one_of(name, {"hsetex", "hgetex"})) {
    hold_options(command, 2);
    return true;
  }
  if (is_one_of(name, {"restore", "restore-asking"})) {
    if (command[2] != "0") hold_word(command[2], "px");
    return command.size() > 3 && hold_payload(command[3]);
  }
  if (is_one_of(name, {"expire", "expireat", "pexpire", "pexpireat", "setex", "psetex"})) hold_word(command[2], name);
  if (is_one_of(name, {"getex"})) hold_options(command, 2);
  if (is_one_of(name, {"set"})) hold_options(command, 3);
  if (is_one_of(name, {"msetex"}))
    hold_options(command, 2 + size_t{2} * static_cast<uint32_t>(parse_integer(command[1]).value_or(0)));
  return false;
}

bool has_timed_fields(std::string_view payload) {
  using enum kv::dump::Encoding;
  const auto encoding = payload.empty() ? kString : static_cast<kv::dump::Encoding>(payload[0]);
  return encoding == kExpiringHashOfValkey || encoding == kExpiringHash || encoding == kExpiringHashListpack;
}

// Reads the payload twice, because the number of fields comes first.
Result<void> hold_fields(std::string_view payload, const std::function<Result<void>(std::string_view chunk)>& take) {
  using namespace kv::dump;
  uint64_t fields = 0;
  TRY(decode_in_parts(payload, limits::kMiB, [&](const Contents& part) {
    fields += part.words.size() / 2;
    return take({});
  }));
  std::string chunk(1, static_cast<char>(Encoding::kExpiringHashOfValkey));
  put_length(chunk, fields);
  uint64_t checksum = 0;
  TRY(decode_in_parts(payload, limits::kMiB, [&](const Contents& part) {
    for (size_t at = 0; at < part.words.size() / 2; ++at) {
      put_string(chunk, part.words[2 * at]);
      put_string(chunk, part.words[2 * at + 1]);
      Writer(chunk).i64(at < part.deadlines.size() && part.deadlines[at] != 0 ? held_time(part.deadlines[at]) : -1);
    }
    checksum = crc64(chunk, checksum);
    return take(std::exchange(chunk, {}));
  }));
  Writer(chunk).u16(kFirstVersionOfValkey);
  Writer(chunk).u64(crc64(chunk, checksum));
  return take(chunk);
}

}  // namespace mneme::cmd::importing
