// What the indexes of a node share.
#pragma once

#include "core/search/build_guard.h"
#include "core/search/index_room.h"
#include "core/search/search_queue.h"

namespace mneme::search {

class FedIndex;

struct IndexHost {
  Env& env;
  const kv::Longest& longest;  // Upper bounds on the sizes of stored entries, from the node's cache.
  BuildGuard guard;
  SearchQueue searches;
  const std::shared_ptr<IndexRoom> room = std::make_shared<IndexRoom>(env, searches.longest_search);
  // For the keys that steps read. A search may wait for a step while it holds memory, so steps have their own.
  WorkingMemory step_memory{env};
  const storage::Gauge change_bytes = std::make_shared<size_t>(0);  // The bytes of all ChangeLogs.
  // Any other owner of an index is a fiber that uses it.
  std::list<std::shared_ptr<FedIndex>> indexes;

  bool has_work = false;    // True if background work is pending.
  bool is_awaited = false;  // True if a search waits for that work.
  fiber::Condition woken{env.scheduler};

  void wake() {
    has_work = true;
    woken.notify_one();
  }
  size_t bytes() const { return room->bytes() + step_memory.bytes() + *change_bytes; }
};

}  // namespace mneme::search
