// The interface through which commands read and change single keys of a shard. Table (table/table.h) implements it.
// Commands on all keys use a Listing (stored/listing.h).
//
// Keys that are not in memory. If a function needs a key that is only in files, it behaves as if the key were absent,
// and all later writes do nothing. The state machine then undoes the unit, discards its replies, and runs it again when
// the key is loaded. Commands need no code for that, but no loop may wait for the effect of a write. A page that is
// only in files counts likewise, or ends the command with an exception (table/pager.h).
//
// Budget. Each function, also of a CollectionView, may throw because the unit is too costly, and in a lane it may
// suspend (meter.h). A command tells the meter only what it computes and allocates beyond reading and writing.
//
// Databases. All functions are about the keys of `database`, unless they take another.
//
// Log time. Keys expire by log time, a clock in milliseconds that only log entries advance. It started at the wall
// clock of the first leader and runs at the rate of true time, even when wall clocks are changed
// (core/replica/log_clock.h). A key exists while its expire_at_ms is 0 or greater than log time. After that no call
// returns it, even if it is not removed yet. The same holds for the fields of a hash that have a deadline, and a hash
// ends with its last field.
//
// Wall clock. Commands that name a time of day, such as EXPIREAT, convert it to log time with wall_minus_log_ms(), the
// wall clock minus log time. Each log entry carries the leader's wall clock. wall_minus_log_ms() changes only if it is
// wrong by more than kMaxWallDeviationMs, so EXPIRETIME normally returns exactly the time that EXPIREAT has set.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "core/base/hash.h"
#include "core/kv/costs/meter.h"
#include "core/kv/effects/effects.h"
#include "core/kv/effects/events.h"
#include "core/kv/locks/commit_state.h"
#include "core/kv/state/database_counts.h"
#include "core/kv/state/shard_state.h"
#include "core/kv/state/value.h"
#include "core/kv/table/collection_view.h"
#include "core/kv/table/string_value.h"
#include "core/kv/table/unit_context.h"
#include "core/kv/table/uses/access_times.h"
#include "core/store/limits.h"
#include "core/store/tuning.h"

namespace mneme::kv {

class ScriptTable;

// What has been removed because its time was over, or to make room.
struct Expired {
  uint64_t keys = 0;
  uint64_t fields = 0;
  uint64_t evicted_keys = 0;

  Expired& operator+=(const Expired& other) {
    return *this = {keys + other.keys, fields + other.fields, evicted_keys + other.evicted_keys};
  }
};

// Views of bytes that the store returns stay valid until their key is written.
class Store : public UnitContext {
 public:
  virtual ~Store() = default;

  // Prefer head(), which loads no long value from a file, and then string(). find() copies a large string into a buffer
  // that lasts until the command ends, and returns it as a whole one.
  virtual std::optional<Head> head(std::string_view key) = 0;
  virtual std::optional<Value> find(std::string_view key) = 0;
  virtual std::optional<StringValue> string(std::string_view key) = 0;  // also of other types
  // A hint that the command will find() the keys name(0) to name(count - 1). A unit in a lane then loads them together.
  virtual void expect(size_t count, const std::function<std::string_view(size_t)>& name) = 0;

  // Replaces what this node has noted of the key's uses. Changes no replicated state.
  virtual void restore_use(std::string_view key, KeyUse use) = 0;

  // Sets a string and its expiry, whatever the key held before.
  virtual void put(std::string_view key, const Value& value) = 0;
  // Writes into a string, which keeps its expiry, and is made or padded with zeros if necessary. The patches ascend,
  // and end within max_string_bytes().
  virtual void patch(std::string_view key, std::span<const StringPatch> patches) = 0;
  size_t max_string_bytes() const { return rules->long_values ? limits::kMaxStringBytes : limits::kMaxValueBytes; }
  size_t max_element_bytes() const { return rules->long_elements ? limits::kMaxArgumentBytes : limits::kMaxValueBytes; }
  size_t max_member_bytes() const { return rules->long_values ? max_element_bytes() : limits::kMaxKeyBytes; }
  size_t max_entry_bytes() const {  // of a stream
    return rules->long_elements ? limits::kMaxStreamEntryBytes : limits::kMaxValueBytes;
  }
  // The next three do nothing if the key, or `from`, does not exist. `to` is another key, and is replaced.
  virtual void set_expiry(std::string_view key, int64_t expire_at_ms) = 0;
  virtual void copy(std::string_view from, std::string_view to, uint8_t to_database) = 0;
  virtual void rename(std::string_view from, std::string_view to) = 0;
  // False if the key does not exist.
  virtual bool erase(std::string_view key) = 0;
  // These three take constant time. clear() deletes the keys of all databases.
  virtual void clear() = 0;
  virtual void clear_database() = 0;
  virtual void swap_databases(uint8_t a, uint8_t b) = 0;

  // The fields of a collection; none if the key does not exist. Nothing: the key has another type. The view is valid
  // until the key is written.
  virtual std::optional<CollectionView> collection(std::string_view key, Type type) = 0;
  // For a key that collection() accepts. Both return whether the number of fields has changed. A collection exists as
  // long as it has a field.
  virtual bool set_field(std::string_view key, Type type, std::string_view name, std::string_view value) = 0;
  virtual bool erase_field(std::string_view key, std::string_view name) = 0;
  // For a hash, whose fields lose their deadlines by the two functions above. Sets a field with a deadline, which is 0
  // or after log time. Without a value, the field exists and keeps its value.
  virtual void set_timed_field(std::string_view key, std::string_view name, std::optional<std::string_view> value,
                               int64_t deadline_ms) = 0;
  // For a key that does not exist: as set_field() of field(0) to field(count - 1), whose names differ, but faster. It
  // asks for them in this order, and each must stay valid until the next call.
  virtual void fill(std::string_view key, Type type, size_t count, const std::function<FieldView(size_t)>& field) = 0;
  // Removes the ranks [begin, end), which are not all, without reading each of them. False, and no change: that would
  // not be much faster than erase_field().
  virtual bool erase_ranks(std::string_view key, size_t begin, size_t end) = 0;

  // Leaves out the expired keys that are known without reading files, so replicas may differ: never call it in apply.
  virtual DatabaseCounts counts(uint8_t of_database, int64_t now_ms) const = 0;

  // For WATCH. The index of the last entry that has ended.
  virtual LogIndex last_index() const = 0;
  // No later entry has created or removed a key, or with `counts_values` changed one. Never call it in apply.
  virtual LogIndex last_change(bool counts_values) const = 0;
  // Whether an entry after `index` may have written, deleted or expired the key. `existed`: the key did at `index`.
  virtual bool has_changed(std::string_view key, LogIndex index, bool existed) = 0;

  // For commands that compute the names of keys: they must not use a key of another shard.
  bool serves(std::string_view key) const { return is_private || shard->slots.contains(slot_rules.slot_of(key)); }

  // Keyspace notifications, after the write. The store itself adds `new` and `expired`.
  void notify(EventClass type, std::string_view name, std::string_view key) { notify(type, name, key, database); }
  void notify(EventClass type, std::string_view name, std::string_view key, uint8_t in_database) {
    if (events != nullptr) events->add(type, name, key, in_database);
  }
  // After fields were removed. `del` follows if they were the last.
  void notify_removal(EventClass type, std::string_view name, std::string_view key) {
    notify(type, name, key);
    if (events != nullptr && !head(key)) notify(EventClass::kGeneric, "del", key);
  }
  // After a key was erased, and filled with a result that may be empty. If it `existed`, it does not count as new.
  void notify_stored(EventClass type, std::string_view name, std::string_view key, bool existed) {
    if (events == nullptr) return;
    if (existed) events->retract("new", key);
    if (head(key)) return notify(type, name, key);
    if (existed) notify(EventClass::kGeneric, "del", key);
  }
  // For a key that has got a time in the past. Redis 7.0 calls that a deletion.
  void expire_now(std::string_view key) {
    if (!erase(key)) return;
    ++expired.keys;
    rules->valkey_replies ? notify(EventClass::kExpired, "expired", key) : notify(EventClass::kGeneric, "del", key);
  }
  bool erase_and_notify(std::string_view key) {
    const bool existed = erase(key);
    if (existed) notify(EventClass::kGeneric, "del", key);
    return existed;
  }

  int64_t log_time_ms() const { return clock.log_time_ms(); }
  int64_t wall_minus_log_ms() const { return clock.wall_minus_log_ms(); }

  // Answers the command with a refusal, so the command must have had no effect.
  void refuse(const Refusal& why, std::string& out) { put_refusal(out, refusal = why); }
  Refusal refusal;  // of the current command

  Lookups lookups;  // of the current attempt
  Expired expired;  // the same: by times in the past
  void count_lookup(bool found) { ++(found ? lookups.hits : lookups.misses); }

  const Tuning* tuning = nullptr;  // never null in a Table

  size_t script_reply_bytes = 0;  // that the running script can take from one command
  // The longest element must fit beside its key and the framing; otherwise nobody could pop it.
  size_t max_reply_bytes() const {
    const size_t framing = rules->long_elements ? tuning->reply_bytes / 128 : 0;
    return std::max(tuning->reply_bytes + framing, script_reply_bytes);
  }

  CommitState commits;  // an undo does not change it

  // The state machine sets the rest.
  const ScriptTable* scripts = nullptr;
  const ShardState* shard = nullptr;
  uint8_t database = 0;
  size_t databases = limits::kDatabases;  // that the command may name
  uint64_t pick = 0;                      // random number of the command, the same on all replicas
};

}  // namespace mneme::kv
