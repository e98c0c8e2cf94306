// Completes a command for all shards, such as FLUSHDB or FUNCTION LOAD, that cluster version 5 has numbered and left
// pending in the meta group (core/kv/locks/command_order.h). Some shards may have executed it, so all must.
//
// Commands on keys run under a barrier; otherwise a concurrent RENAME could take a key past them. All functions
// suspend.
#pragma once

#include <functional>

#include "core/service/transactions/barrier.h"

namespace mneme::node {

class OrderedCommands {
 public:
  // All references outlive this object.
  OrderedCommands(Env& env, const Config& config, const MapCache& map, ShardCalls& calls)
      : env_(env), config_(config), map_(map), calls_(calls) {}

  // For the meta group's leader: one attempt to complete the first pending command.
  void adopt(uint64_t number, std::string_view command);

 private:
  // Calls fn() if all shards answer before `deadline`. For a command on keys, it first waits until no shard has a lock.
  void with_all_shards(const kv::CommandSpec& spec, Instant deadline, const std::function<void()>& fn);
  // Returns false if some shard has not confirmed the command.
  bool complete(uint64_t number, std::string_view command, Instant deadline);

  Env& env_;
  const Config& config_;
  const MapCache& map_;
  ShardCalls& calls_;
};

}  // namespace mneme::node
