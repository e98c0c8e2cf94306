// Finds the records that a unit needs, notes those that are only in files, and takes them in when they are loaded.
//
//   residency.look_up(key, need);                 // null, and has_missed(): the unit must be undone
//   residency.take_misses();                      // jobs for a Demand (core/kv/table/demand.h), which calls:
//   residency.offer(key, value, version, need);
//
// A key without a record counts as absent only if all keys of its slot are in memory, or if the filters of the files
// prove it. In a lane (core/kv/costs/lane.h), lookups wait for the files and never miss.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "core/kv/pages/fields.h"
#include "core/kv/table/collection_view.h"
#include "core/kv/table/contents.h"
#include "core/kv/table/journal.h"
#include "core/kv/table/unit_context.h"

namespace mneme::kv {

// How much of a key must be in memory.
enum class Need : uint8_t {
  kHead,      // enough to replace or delete it
  kValue,     // also a long value
  kElements,  // also the Fields of a large value: all of a flat one, or the directory of a paged one
};

// Pages of one tree: those on the path to `key`; or, if `ranks` is not empty, those with these ranks.
struct WantedPages {
  Order order = Order::kByName;
  OwnedFieldKey key;
  RankSpan ranks;
  // The rank of `key` at the time of the miss. An undo or another unit may shift it, and then `ranks` shift by as much.
  size_t rank_of_key = 0;
  size_t least_height = 0;
};

struct Miss {
  std::string key;
  Need need;
  Space space = 0;
  std::shared_ptr<const WantedPages> pages;  // Only with kElements. May be null.
};

class Residency {
 public:
  // All references outlive this object.
  Residency(std::shared_ptr<Cache> cache, UnitContext& context, TableContents& contents, const Journal& journal,
            UseRecorder& uses)
      : cache_(std::move(cache)), context_(context), contents_(contents), journal_(journal), uses_(uses) {}

  // --- For the running unit

  // Returns null if the key has no record. Notes a miss unless has(key, need). Checks the meter first, so it may throw.
  Record* look_up(const HashedKey& key, Need need);
  // Like look_up(), but also returns null if the key is absent or expired.
  Record* live_record(const HashedKey& key, Need need) {
    Record* record = look_up(key, need);
    return is_live(record, context_.clock) ? record : nullptr;
  }
  void expect(Space space, size_t count, const std::function<std::string_view(size_t)>& name);  // see Store
  // In a lane, waits until some of the pages are loaded; `demand`, which is null at first, pins them. Otherwise notes a
  // miss, and returns false.
  bool load_pages(const LargeValue& value, WantedPages pages, std::shared_ptr<Demand>& demand);
  bool has_missed() const { return !misses_.empty(); }
  const std::vector<Miss>& misses() const { return misses_; }
  std::vector<Miss> take_misses() { return std::exchange(misses_, {}); }

  // --- Lookups that do not count as a use

  // Whether a unit could use the key now without a miss.
  bool has(const HashedKey& key, Need need) const;
  // The head of a key that exists and is in memory. For estimates.
  std::optional<Head> peek(const HashedKey& key) const;
  std::optional<Head> peek(std::string_view key, uint8_t database = 0) const {
    return peek(HashedKey(key, contents_.keys.spaces[database], context_.slot_rules));
  }

  // --- Loading. Never while a unit runs, unless it is suspended.

  // Adds what the files say of a key, unless the table knows more. Between the caller's has() and this call, the
  // lineage must stay the same and the key must not be evicted. `value` is nullopt if the key is absent.
  void offer(const HashedKey& key, const std::optional<Value>& value, uint64_t version, Need need);
  // Adds the fields of a large value, if the key still has this head.
  void offer(const HashedKey& key, const CollectionHead& head, std::unique_ptr<Fields> fields);

  // Keys that entries have used since note_checkpoint(), and that a replay of these entries would have to load.
  size_t cold_keys() const { return cold_keys_; }
  void note_checkpoint() {
    checkpoint_version_ = context_.clock.version();
    cold_keys_ = 0;
  }

 private:
  bool suffices(const HashedKey& key, const Slot* slot, const Record* record, Need need) const;
  void note_miss(const HashedKey& key, const Record* record, Need need);
  void use(const HashedKey& key, const Record* record, Need need);
  Record* load_in_lane(const HashedKey& key, Need need);
  void cache_record(const HashedKey& key, Record* old, Record* record);

  std::shared_ptr<Cache> cache_;
  UnitContext& context_;
  TableContents& contents_;
  const Journal& journal_;
  UseRecorder& uses_;
  std::vector<Miss> misses_;
  // For cold_keys().
  uint64_t checkpoint_version_ = 0;
  size_t cold_keys_ = 0;
  uint64_t last_cold_hash_ = 0;
};

}  // namespace mneme::kv
