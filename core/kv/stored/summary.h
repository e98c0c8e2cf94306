// The part of a state machine's state that is not in its sorted files. A manifest stores it (manifest.h).
#pragma once

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "core/kv/state/shard_state.h"
#include "core/kv/state/spaces.h"
#include "core/kv/stored/restore_mark.h"
#include "core/kv/stored/totals.h"
#include "core/kv/stored/watch_history.h"
#include "core/store/ids.h"

namespace mneme::kv {

// A paged value that RENAME has taken from its home (Generation) to another slot.
struct MovedValue {
  Generation generation;
  Space space = 0;
  uint16_t slot = 0;

  auto operator<=>(const MovedValue&) const = default;
};

struct Summary {
  LogIndex index;  // the last applied entry
  Term term;       // The term of the last applied entry.
  int64_t log_time_ms = 0;
  int64_t wall_minus_log_ms = 0;
  uint64_t keys = 0;  // including expired ones that are not removed yet
  uint64_t sessions = 0;
  uint64_t digest = 0;        // StateMachine::digest()
  std::string configuration;  // The bytes given to StateMachine::configure().
  ShardState shard;
  SessionId forgotten;     // SessionTable::forgotten()
  uint64_t map_bytes = 0;  // The size of the encoded shard map, or 0 if there is none.
  uint64_t scripts = 0;
  int64_t script_time_us = 0;  // ScriptTable::last_time_us
  Spaces spaces;
  RestoreMark restore_mark;
  bool has_pages = false;  // The runs may have pages, so earlier releases must refuse them.

  // The rest may differ between replicas with the same state.
  Incarnation owner;            // Identifies the data directory that has the manifest.
  uint64_t version_base = 0;    // a key that the entry at index i has written has the version version_base + i
  uint64_t generations = 0;     // the highest generation of a collection so far
  int64_t first_expiry_ms = 0;  // no key expires earlier
  // The approximate size of all entries in one run. Compaction compares the size of the files with it.
  uint64_t entry_bytes = 0;
  Longest longest;
  std::vector<SlotTotals> slot_totals;  // Only for the slots that have keys. Sorted by database and slot.
  WatchHistory watch_history;
  std::vector<MovedValue> moved;  // sorted

  Ownership ownership() const {
    Ownership owned{shard.begun() ? shard.slots : shard::SlotSet::all(), spaces, shard.rules};
    for (const MovedValue& value : moved) owned.moved.push_back(value.generation.bits);
    return owned;
  }
};

}  // namespace mneme::kv
