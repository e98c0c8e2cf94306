// A key in memory with its value, or the knowledge that a key is absent.
//
// One allocation: the struct, the key, the value, the expiry if there is one, and for a large collection a pointer to
// its Fields. A write makes a new record and leaves the old one unchanged, so undoing the write only puts the old one
// back.
#pragma once

#include <cstdint>
#include <cstring>
#include <string_view>

#include "core/kv/pages/heap.h"
#include "core/kv/pages/prefetch.h"
#include "core/kv/state/value.h"
#include "core/kv/stored/totals.h"
#include "core/kv/table/entry_clock.h"
#include "core/store/recount.h"

namespace mneme::kv {

class Fields;

class Record {
 public:
  // `fields` are those of a large collection, or null if they are only in the runs.
  static Record* make(Heap& heap, std::string_view key, const Value& value, uint64_t version, Fields* fields = nullptr);
  // Keeps only the size and hash of the value.
  static Record* make_partial(Heap& heap, std::string_view key, const Value& value, uint64_t version);
  static Record* make_copy(Heap& heap, std::string_view key, const Record& source, int64_t expire_at_ms,
                           uint64_t version);
  static Record* make_absent(Heap& heap, std::string_view key, uint64_t version);
  static void destroy(Heap& heap, Record* record);  // `record` may be null.

  std::string_view key() const { return {data(), key_size_}; }
  bool is_absent() const { return absent_; }
  bool is_partial() const { return partial_; }
  // Rises with each log entry that changes the key (Table::begin_entry()).
  uint64_t version() const { return uint64_t{version_high_} << 32 | version_low_; }

  // The rest is for records that are not absent.
  Kind kind() const { return kind_; }
  int64_t expire_at_ms() const { return expires_ ? behind_value<int64_t>(0) : 0; }
  int64_t end_ms() const { return is_timed(kind_) ? value().end_ms() : expire_at_ms(); }  // see Value
  int64_t due_ms() const { return is_timed(kind_) ? value().due_ms() : expire_at_ms(); }
  Value value() const { return {kind_, bytes(), expire_at_ms()}; }  // The record must not be partial.
  Head head() const;
  Content content() const;
  CollectionHead collection() const { return CollectionHead::decode(bytes()); }  // Only for a large collection.
  Fields* fields() const {
    return is_large(kind_) ? static_cast<Fields*>(behind_value<void*>(expires_ ? sizeof(int64_t) : 0)) : nullptr;
  }

  char* place_of_note() const;  // The memory for StringValue::note, or null.

  void attach_fields(Fields& fields);  // The record must have no Fields yet.
  void drop_fields();                  // Afterwards the fields are only in the runs.

  // Brings a short record into the CPU's caches.
  void prefetch() const {
    for (size_t offset = 0; offset < 192; offset += 64) prefetch_line(reinterpret_cast<const char*>(this) + offset);
  }

  uint32_t change = 0;    // 1 + the record's index in the list of Changes, or 0 if it is not there.
  bool used : 1 = false;  // The record was used since eviction last looked at it.
  uint8_t spill : 7 = 0;  // The table's count of spills when a unit wrote the record (runs.h), or 0 if it was loaded.

 private:
  friend Recount;

  Record() = default;
  static size_t size_for(size_t key_size, size_t value_size, bool expires, Kind kind);

  // A long value is followed by its hash, which is 0 until it is computed.
  char* place_of_hash() const;
  void keep_hash(uint64_t hash) const;
  void set_fields(Fields* fields);
  const char* data() const { return reinterpret_cast<const char*>(this + 1); }
  std::string_view bytes() const { return {data() + key_size_, value_size_}; }
  template <class T>
  T behind_value(size_t offset) const {
    T value;
    std::memcpy(static_cast<void*>(&value), data() + key_size_ + value_size_ + offset, sizeof(T));
    return value;
  }

  Kind kind_ : 5 = Kind::kString;
  bool absent_ : 1 = false;
  bool partial_ : 1 = false;  // A Content is stored instead of the value.
  bool expires_ : 1 = false;
  uint16_t key_size_ = 0;
  uint32_t value_size_ = 0;
  uint32_t version_low_ = 0;
  uint32_t version_high_ = 0;
};
static_assert(sizeof(Record) == 20);

// The next three functions accept null. A key is *live* if it exists and has not expired.
inline bool is_key(const Record* record) { return record != nullptr && !record->is_absent(); }
// All zeros unless the record has a large value.
inline Generation generation_of(const Record* record) {
  return is_key(record) && is_large(record->kind()) ? record->collection().generation : Generation();
}
inline bool is_live(const Record* record, const EntryClock& clock) {
  if (!is_key(record)) return false;
  const int64_t end_ms = record->end_ms();
  if (end_ms == 0) return true;
  if (clock.hides(end_ms)) return false;
  return end_ms > clock.log_time_ms() || end_ms > clock.log_time_of(record->key());
}

}  // namespace mneme::kv
