// The reference: the store's own commands on one table in memory, with the limits of a real node. It has no shards,
// files, log, batches or connections, and it builds an index anew for each search.
//
// The reference cannot show that a command is wrong, because it runs the same function. It shows whatever the rest of
// the store changes about any command. Its time stands still. No function suspends.
#pragma once

#include "core/env/env.h"
#include "sim/store/clients/races/history.h"
#include "sim/store/cluster/memory_shard.h"

namespace mneme::sim::races {

class Reference {
 public:
  // `env` must outlive this object, which causes no event there.
  explicit Reference(Env& env);

  // Whether execute() takes the command. The others concern a connection or a node, and no key.
  static bool knows(const kv::CommandSpec& row);

  protocol::Reply execute(const Words& command, uint8_t database, bool is_resp3 = false);
  // A hash of all keys, scripts, functions and definitions of indexes. It does not depend on how they came about.
  uint64_t digest();
  void clear();

 private:
  std::string apply(const Words& command, uint8_t database);
  Result<std::string> search(const Words& command, bool is_resp3);

  Env& env_;
  const int64_t wall_ms_;
  const kv::Resources resources_;
  std::optional<MemoryShard> shard_;
};

}  // namespace mneme::sim::races
