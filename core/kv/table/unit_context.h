// The conditions under which a unit runs: its entry, its meter, and its events.
//
// Commands see them as a part of Store. The parts of a table (table/table.h) get only this struct, which has no keys.
#pragma once

#include <cstdint>
#include <memory>

#include "core/kv/costs/meter.h"
#include "core/kv/costs/work.h"
#include "core/kv/effects/events.h"
#include "core/kv/table/entry_clock.h"
#include "core/kv/table/recent_changes.h"
#include "core/shard/slot_rules.h"
#include "core/store/rules.h"

namespace mneme::kv {

class ChangedKeys;
class IndexFeed;

struct UnitContext {
  EntryClock clock;                    // commands only read it
  const Rules* rules = &kNewestRules;  // The rules of the current entry or read.
  Meter meter;
  shard::SlotRules slot_rules;   // The shard's placement rules.
  UnitEvents* events = nullptr;  // Null if nobody wants the events of this entry.
  RecentChanges recent_changes;
  std::weak_ptr<ChangedKeys> changed_keys;  // gets the committed writes while it exists
  std::shared_ptr<IndexFeed> index_feed;    // Also gets the committed writes. Null if the shard has no search index.
  // Set by the current entry: a collection of this many bytes may not grow. 0 means no limit.
  uint64_t collection_limit = 0;
  // The table has only a coordinator's copies of keys, so any other key is a miss (transactions/private_run.h).
  bool is_private = false;
  bool may_have_pages = false;  // see Summary
  uint64_t loading_work = 0;    // The work (work.h) of all reads from files on demand. Differs between replicas.

  uint64_t work() const { return meter.total() + loading_work; }
  // For each round of a long loop that must not throw. In a lane it may pause.
  void spend_on_step() {
    if (meter.lane() != nullptr) meter.spend_aside(kWorkOfStep);
  }
};

}  // namespace mneme::kv
