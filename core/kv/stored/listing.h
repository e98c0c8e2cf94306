// All keys of a shard at one moment, for the commands that are about all of them, such as KEYS, SCAN and RANGE.
//
// A Listing holds a snapshot of the shard's runs, and merges them while it is read. Its functions suspend, so such a
// command runs in a fiber of its own (demand.h), and takes neither the reactor nor much memory however large the shard
// is. The result is the same on all replicas.
//
// After a file could not be read, all functions find no more keys, and error() is set. The reply is then discarded.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string_view>

#include "core/kv/rows/text.h"
#include "core/kv/stored/layout.h"
#include "core/shard/slot_set.h"
#include "core/storage/pace.h"
#include "core/storage/version.h"
#include "core/store/rules.h"
#include "core/store/tuning.h"

namespace mneme::kv {

struct Listing {
  storage::Layers layers;
  Ownership ownership;
  Space space = 0;          // The space of the database that is listed.
  int64_t log_time_ms = 0;  // keys that have expired by then are not listed
  int64_t now_ms = 0;       // For this and the next two, see Reading (core/kv/table/reading.h).
  uint64_t pick = 0;
  bool expiry_due = false;
  int64_t first_expiry_ms = 0;  // no key expires earlier
  // The number of keys in the database, or in the slot that the command names. Includes expired ones.
  uint64_t keys = 0;
  storage::Pace pace;
  std::optional<Error> error;
  const Tuning* tuning = &kRealTuning;
  const Rules* rules = &kNewestRules;
  // The work (core/kv/costs/work.h) so far, which is the same on all replicas. Beyond `max_work` the functions find no
  // more keys, and the reply must be discarded.
  uint64_t work = 0;
  uint64_t max_work = UINT64_MAX;
  int64_t excess_tombstones = 0;        // see visit_key_entries(); differs between replicas
  LogIndex index = {};                  // The index of the last log entry that has ended.
  uint64_t shard_bytes = 0;             // Totals::bytes of all databases
  uint64_t layout = 0;                  // The number of the shard's layout (core/shard/layout.h).
  std::vector<Space> used_spaces = {};  // The spaces of the databases that have keys.
  bool reads_true_times = false;        // leaves out the keys whose held time is over (core/kv/state/held_time.h)

  // Each visitor returns false to stop.
  using Visitor = std::function<bool(const KeyEntry& entry)>;
  // Visits the keys from `from` on, in byte order.
  void visit(std::string_view from, const Visitor& visitor);
  // Visits the keys by scan position, from the position `from` on, without their bytes.
  void visit_positions(uint32_t from, const Visitor& visitor);
  std::string large_string(const KeyEntry& entry);  // only for a command with kReturnsAnyValue
  // Returns `keys` minus the expired ones. Pass `slot` if `keys` counts only one slot.
  uint64_t count(std::optional<uint16_t> slot);
  // Like glob_matches(), but counts the steps as work. May suspend.
  bool matches(std::string_view pattern, std::string_view key, GlobBudget& glob);
  // Sets expiry_due if the key expires by now_ms. Call this for each key that a reply shows.
  void note(const KeyEntry& entry) {
    if (entry.value.end_ms() != 0 && entry.value.end_ms() <= now_ms) expiry_due = true;
  }
};

// Visits the head, scan or expiry entries that begin with `prefix`, from the entry key `from` on, except tombstones and
// foreign keys. Suspends. Errors: those of files; kInvalid if an entry is malformed.
// `excess_tombstones` gets 1 for each tombstone, and loses 4 for each key.
Result<void> visit_key_entries(const storage::Layers& layers, const Ownership& ownership, std::string_view prefix,
                               std::string_view from, storage::Pace& pace, const Listing::Visitor& visitor,
                               int64_t* excess_tombstones = nullptr);

}  // namespace mneme::kv
