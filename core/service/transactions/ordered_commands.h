// Before cluster version 6: executes the commands that change all shards, such as FLUSHDB and FUNCTION LOAD, in one
// order (core/kv/locks/command_order.h). Once a command has its number, all shards will execute it, also if this node
// dies.
//
// Commands on keys run under a barrier; otherwise a concurrent RENAME could take a key past them. All functions
// suspend.
#pragma once

#include <functional>
#include <set>

#include "core/service/transactions/barrier.h"

namespace mneme::node {

class OrderedCommands {
 public:
  // All references outlive this object.
  OrderedCommands(Env& env, const Config& config, const MapCache& map, ShardCalls& calls)
      : env_(env), config_(config), map_(map), calls_(calls) {}

  // Settles the request. Goes on beyond `deadline` while shard after shard takes a long command.
  void execute(replica::Request& request, Instant deadline);
  // True while this node sends the command for a client. Does not suspend.
  bool is_sending(uint64_t number) const { return sending_.contains(number); }
  // For the meta group's leader: one attempt to complete the first pending command.
  void adopt(uint64_t number, std::string_view command);
  // Calls fn() if all shards answer. For a command on keys, it also waits until no shard has a lock. Returns false if
  // that does not happen before `deadline`.
  bool with_all_shards(const kv::CommandSpec& spec, Instant deadline, const std::function<void()>& fn);

 private:
  void order(replica::Request& request, Instant deadline);
  // Returns the command's reply, which may be empty, or nullopt if some shard has not confirmed the command.
  std::optional<std::string> complete(uint64_t number, std::string_view command, Instant deadline);

  Env& env_;
  const Config& config_;
  const MapCache& map_;
  ShardCalls& calls_;
  std::set<uint64_t> sending_;
};

}  // namespace mneme::node
