#include "core/service/notify/blocking/blocking_command.h"

#include <algorithm>

#include "core/kv/commands/blocking.h"
#include "core/kv/commands/streams/read_arguments.h"
#include "core/store/limits.h"

namespace mneme::node {

namespace {

constexpr Duration kEndlessWait = std::chrono::years(100);  // can be added to any Instant
// The overhead beside the key's name. It includes room for the id that replaces `$`.
constexpr size_t kBytesPerAwaitedKey = 64;

Duration wait_of(int64_t timeout_ms) {
  return timeout_ms == 0 || timeout_ms > kEndlessWait / 1ms ? kEndlessWait : timeout_ms * 1ms;
}

uint32_t wanted_elements(std::string_view count) {
  const int64_t number = parse_integer(count).value_or(0);
  return number <= 0 || number > UINT32_MAX ? UINT32_MAX : static_cast<uint32_t>(number);
}

std::optional<BlockingCommand> parse_stream_read(const kv::CommandSpec& spec, kv::Args args) {
  const kv::StreamReadArguments parts = kv::locate_stream_read(args);
  const int64_t timeout_ms = parts.timeout_at == 0 ? -1 : parse_integer(args[parts.timeout_at]).value_or(-1);
  if (timeout_ms < 0) return std::nullopt;
  BlockingCommand command{WaitSource::kStream, parts.keys(args), parts.ids(args), {}, 0, wait_of(timeout_ms)};
  if (spec.is(kv::kRead)) return command;
  command.source = WaitSource::kConsumerGroup;
  command.count = UINT32_MAX;
  for (size_t at = 1; at + 1 < parts.keys_at; ++at) {
    if (equals_ignoring_case(args[at], "count")) {
      command.count = wanted_elements(args[++at]);
    } else if (equals_ignoring_case(args[at], "group")) {
      command.group = args[at + 1];
      at += 2;
    }
  }
  return command;
}

}  // namespace

std::optional<BlockingCommand> BlockingCommand::parse(const kv::CommandSpec& spec, kv::Args args) {
  if (spec.is(kv::kBlockOption)) return parse_stream_read(spec, args);
  const auto timeout_ms = kv::parse_timeout(spec.is(kv::kNumKeys) ? args[1] : args.back());
  if (!timeout_ms) return std::nullopt;
  BlockingCommand command{.source = spec.group == "list" ? WaitSource::kList : WaitSource::kSortedSet,
                          .timeout = wait_of(*timeout_ms)};
  if (!spec.is(kv::kNumKeys)) {
    command.keys = args.subspan(1, spec.last_key < 0 ? args.size() - 2 : 1);  // BLMOVE waits only for its source
    return command;
  }
  // BLMPOP timeout numkeys key... side [COUNT n]
  size_t keys = 0;
  kv::for_each_key(spec, args, [&](std::string_view) { ++keys; });
  if (keys == 0) return std::nullopt;
  command.keys = args.subspan(3, keys);
  if (args.size() == keys + 6) command.count = wanted_elements(args.back());
  return command;
}

size_t BlockingCommand::awaited_bytes() const {
  size_t bytes = 0;
  for (size_t i = 0; i < keys.size(); ++i) bytes += kBytesPerAwaitedKey + keys[i].size() + detail(i).size();
  return bytes;
}

}  // namespace mneme::node
