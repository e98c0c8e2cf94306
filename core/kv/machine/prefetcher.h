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

#include "core/kv/entries/batch.h"
#include "core/kv/table/store.h"
#include "core/store/limits.h"

namespace mneme::kv {

class Demand;
class Table;
struct HashedKey;
struct Slot;

class Prefetcher {
 public:
  // StateMachine::apply() prefetches the keys of such a batch itself, part by part.
  static bool is_long(const Store& table, const BatchReader& batch, std::string_view payload) {
    return batch.commands() > table.tuning->prefetched_keys || payload.size() > 8 * limits::kKiB;
  }

  // These take the keys of a batch or of a command. A payload that is long or no valid batch is ignored.
  bool add(const Table& table, std::string_view payload);
  bool add(const Table& table, Args args, uint8_t database);
  // Prefetches the records of all keys that were added since the last call.
  void finish();
  // Prefetches for the next commands of a batch. Returns after how many of them to call it again.
  size_t fetch_next(const Table& table, BatchReader commands);

 private:
  struct Key {
    const Slot* slot;
    uint64_t hash;
  };
  void add_key(const Table& table, const HashedKey& key);

  std::vector<Key> keys_;
  // The command that add() reads. Kept between calls to avoid allocations.
  CommandMeta meta_;
  std::vector<std::string_view> args_;
};

// Wants the keys that a later entry names, so that it will not wait for them one after the other. Null: there is
// nothing to load.
[[nodiscard]] std::shared_ptr<Demand> demand_of_entry(const Table& table, std::string_view payload);

}  // namespace mneme::kv
