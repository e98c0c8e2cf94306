// The in-memory table of keys and values of a shard.
//
// A hash table of records serves point operations and SCAN. Two ordered indexes change only when keys are added,
// removed or get another expiry: by key, for RANGE and checkpoints, and by (expiry, key), for the removal of expired
// records.
//
// Determinism. Replicas that make the same calls have the same records, and therefore the same digest() and
// bytes_used(). This includes expired records that are not removed yet. The layout of the hash table may differ between
// replicas. No result depends on it, except for where visit_positions() stops early.
//
// Expiry. advance() moves log time forward and removes a bounded number of expired records, those that expired first
// before others, ties by key. An expired record that is not removed yet is invisible to the functions of Store. It is
// still part of the digest and of checkpoints, so a replica restored from one removes it at the same log entry as the
// others.
//
// Growth. The hash table grows by linear hashing: each insertion splits up to two buckets, so no insertion rehashes the
// whole table. It has two buckets for each record, which costs 8 bytes and saves a cache miss on every fourth lookup,
// compared with one bucket.
#pragma once

#include <memory>
#include <vector>

#include "core/kv/ordered_index.h"
#include "core/kv/store.h"
#include "core/shard/slot_set.h"

namespace mneme::kv {

// A key with its value. The bytes of the key are in the same allocation, right behind the struct.
struct Record {
  Record* next_in_bucket = nullptr;
  int64_t expire_at_ms = 0;
  uint64_t content_hash = 0;  // of kind and value; avoids reading the value again when only the expiry changes
  std::string value;
  uint16_t key_size = 0;
  uint16_t slot = 0;  // of the key
  Kind kind = Kind::kString;

  std::string_view key() const { return {reinterpret_cast<const char*>(this + 1), key_size}; }
  Value view() const { return {kind, value, expire_at_ms}; }
};

// Is called before a record changes. A checkpoint uses it to copy the old value.
class TableObserver {
 public:
  virtual ~TableObserver() = default;
  // `record`: the unchanged record; null if the change adds it.
  virtual void before_change(std::string_view key, const Record* record) = 0;
};

class Table final : public Store {
 public:
  Table();
  ~Table() override;
  Table(const Table&) = delete;
  Table& operator=(const Table&) = delete;

  std::optional<Value> find(std::string_view key) const override;
  void put(std::string_view key, const Value& value) override;
  void set_expiry(std::string_view key, int64_t expire_at_ms) override;
  bool erase(std::string_view key) override;
  void clear() override;
  void visit(std::string_view from, const Visitor& visitor) const override;
  uint32_t visit_positions(uint32_t from, const Visitor& visitor) const override;
  std::optional<std::string> key_at_random(uint64_t pick) const override;
  size_t size() const override;
  size_t size_of_slot(uint16_t slot) const override;
  void visit_slot(uint16_t slot, const Visitor& visitor) const override;
  int64_t next_expiry_ms() const override;

  // Moves the records of slots from `at` on to `to`, which must be empty and gets the same log time. Takes 60 to 110 ns
  // for each record, because records are relinked, not copied. Calls the observer for each moved record.
  void split(uint16_t at, Table& to);

  // Moves log time forward to `ms`, never back, then removes up to `max_removed` expired records. Returns their number.
  size_t advance(int64_t ms, size_t max_removed);
  // Updates wall_minus_log_ms(): a leader's wall clock showed `wall_ms` (greater than 0) at the current log time.
  void note_wall(int64_t wall_ms);
  void restore_wall_ahead(int64_t ms) { wall_minus_log_ms_ = ms; }
  // The earliest expiry of all records, including expired ones that are not removed yet; INT64_MAX: none.
  int64_t first_expiry_ms() const;

  // Visits the records from key `from` on, in byte order, including expired ones, until fn(record) returns false.
  template <class Fn>
  void for_each_record(std::string_view from, Fn fn) const {
    auto place = by_key_.lower_bound(from);
    while (const Record* record = by_key_.next(place)) {
      if (!fn(*record)) return;
    }
  }

  struct Expiring {
    size_t keys = 0;          // that exist and have a time to live
    __int128 expiry_sum = 0;  // of their expire_at_ms
  };
  Expiring expiring() const;

  size_t record_count() const { return count_; }  // includes expired records
  // The slot at which a split gives two shards of about equal bytes; nothing if there are fewer than two slots.
  // `slots`: those of this table's shard. Visits all records.
  std::optional<uint16_t> middle_slot(const shard::SlotSet& slots) const;
  // The sum of the 64-bit hashes of all records, modulo 2^64. Equal contents have equal digests, in whatever order they
  // were written.
  uint64_t digest() const { return digest_; }
  // Memory of the records by the formula bytes_of(). The allocator's own numbers would differ between replicas.
  size_t bytes_used() const { return bytes_used_; }
  static size_t bytes_of(size_t key_bytes, size_t value_bytes);

  // Prefetch for keys that will be looked up soon. A lookup is a chain of cache misses, which can overlap for many
  // keys: call prefetch_bucket() for each key, then prefetch_record() with each hash that prefetch_bucket() returned.
  uint64_t prefetch_bucket(std::string_view key) const;
  void prefetch_record(uint64_t key_hash) const;

  // At most one observer, which the caller owns; null removes it.
  void observe(TableObserver* observer) { observer_ = observer; }

 private:
  class Move;
  struct ByKey {
    static std::string_view key(const Record* r) { return r->key(); }
    static std::string_view key(std::string_view k) { return k; }
    template <class A, class B>
    static bool less(const A& a, const B& b) {
      return key(a) < key(b);
    }
  };
  struct ByExpiry {
    template <class A, class B>
    static bool less(const A& a, const B& b) {
      return a->expire_at_ms != b->expire_at_ms ? a->expire_at_ms < b->expire_at_ms : a->key() < b->key();
    }
  };

  static uint64_t hash_key(std::string_view key);
  bool expired(const Record& record) const { return record.expire_at_ms != 0 && record.expire_at_ms <= log_time_ms_; }
  size_t bucket_of(uint64_t key_hash) const;
  Record* find_record(std::string_view key, uint64_t key_hash) const;
  void add(std::string_view key, uint64_t key_hash, const Value& value);
  void remove(Record* record, uint64_t key_hash);
  // The contribution of a record to digest_ and bytes_used_.
  struct Share {
    uint64_t digest;
    size_t bytes;
  };
  static Share share_of(const Record& record, uint64_t key_hash);
  void account(const Record& record, uint64_t key_hash, bool added);
  void grow();
  void make_buckets(size_t count);
  void count_in_slot(const Record& record, bool added);
  size_t records_of(uint16_t slot) const;
  size_t records_from(uint16_t slot) const;  // in this slot and all higher ones
  size_t expired_records(std::optional<uint16_t> slot) const;

  std::vector<Record*> buckets_;
  size_t level_ = 0;  // a power of two; the first buckets_.size() - level_ buckets are split already (linear hashing)
  size_t count_ = 0;
  uint64_t digest_ = 0;
  size_t bytes_used_ = 0;
  __int128 expiry_sum_ = 0;            // of expire_at_ms of all records
  std::vector<uint32_t> slot_counts_;  // number of records by slot; empty while the table is small (table_slots.cc)
  OrderedIndex<Record, ByKey> by_key_;
  OrderedIndex<Record, ByExpiry> by_expiry_;  // records with an expiry only
  TableObserver* observer_ = nullptr;
};

}  // namespace mneme::kv
