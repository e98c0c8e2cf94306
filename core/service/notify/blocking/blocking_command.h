// Finds in the arguments of a blocking command what it waits for, and for how long.
#pragma once

#include <cstdint>
#include <optional>

#include "core/base/time.h"
#include "core/kv/rows/command.h"
#include "core/service/notify/blocking/messages.h"

namespace mneme::node {

// Refers to the command's arguments.
struct BlockingCommand {
  WaitSource source = WaitSource::kList;
  kv::Args keys;
  kv::Args ids;            // streams: one for each key
  std::string_view group;  // kConsumerGroup
  uint32_t count = 1;      // see WaitRequest
  Duration timeout{0};

  // `spec` has the flag kBlocking. Returns nullopt if the command does not wait, because it has no option BLOCK, or
  // because its reply will be an error. Does not find all errors.
  static std::optional<BlockingCommand> parse(const kv::CommandSpec& spec, kv::Args args);

  bool reads_streams() const { return !ids.empty(); }
  std::string_view detail(size_t key) const { return source == WaitSource::kStream ? ids[key] : group; }
  size_t awaited_bytes() const;  // see limits::kMaxAwaitedBytes
};

}  // namespace mneme::node
