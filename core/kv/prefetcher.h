// Loads the records that the next commands need into the CPU's caches. Executing a command alone waits for each cache
// miss; here the misses of many keys overlap.
//
//   prefetcher.add(table, payload);        // for each payload, until add() returns false: enough for now
//   prefetcher.finish();
//   machine.apply(index, payload, sink);   // for the same payloads
#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

#include "core/kv/batch.h"
#include "core/kv/table/table.h"

namespace mneme::kv {

class Prefetcher {
 public:
  // Keys that are prefetched at once. More would evict each other from the L1 and L2 caches.
  static constexpr size_t kMostKeys = 64;

  // These take the keys of a batch or of a command. A payload that is no valid batch is ignored.
  bool add(const Table& table, std::string_view payload);
  bool add(const Table& table, BatchReader commands);
  bool add(const Table& table, Args args);
  // Prefetches the records of all keys that were added since the last call.
  void finish();

 private:
  struct Key {
    const Slot* slot;
    uint64_t hash;
  };
  std::vector<Key> keys_;
  // The command that add() reads. Kept between calls to avoid allocations.
  CommandMeta meta_;
  std::vector<std::string_view> args_;
};

}  // namespace mneme::kv
