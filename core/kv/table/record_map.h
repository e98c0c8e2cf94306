// The records of one slot that are in memory: a hash table that owns them.
//
// A bucket has 8 bytes: a pointer, and in its highest 16 bits those of the key's hash. They choose the bucket (linear
// probing) and spare most comparisons of keys, so growing reads no record. A slot with many keys, as hash tags make
// them, is divided into parts by linear hashing. So no insertion moves more than a few thousand buckets.
//
// The order of the records depends only on their keys and on the order of the calls, never on addresses.
#pragma once

#include <cstdint>
#include <memory>
#include <string_view>
#include <vector>

#include "core/kv/table/record.h"
#include "core/store/recount.h"

namespace mneme::kv {

// The owner calls erase_if() for all parts before it destroys the map. `hash` is hash_of_key() of the key.
class RecordMap {
 public:
  Record* find(uint64_t hash, std::string_view key) const {
    return find_if(hash, [key](const Record& record) { return record.key() == key; });
  }
  // Returns a record whose key may have this hash, and for which matches(record) is true, or null.
  template <class Fn>
  Record* find_if(uint64_t hash, Fn matches) const {
    const uint64_t* bucket = part_of(hash).find(hash, matches);
    return bucket != nullptr ? record_in(*bucket) : nullptr;
  }
  // Puts `record` in the place of `old`. One of them may be null, which adds or removes the other. The caller then owns
  // `old`.
  void exchange(Heap& heap, uint64_t hash, const Record* old, Record* record);

  size_t size() const { return size_; }
  size_t parts() const { return more_ ? 1 + more_->size() : 1; }
  // Destroys the records of one part for which erases(record) is true. Returns how many records it has looked at.
  template <class Fn>
  size_t erase_if(Heap& heap, size_t part, Fn erases);

  // A lookup is a chain of cache misses, which can overlap for many keys (core/kv/machine/prefetcher.h).
  void prefetch_bucket(uint64_t hash) const {
    if (const Part& part = part_of(hash); part.buckets != nullptr) prefetch_line(&part.buckets[part.home(hash)]);
  }
  void prefetch_record(uint64_t hash) const;

 private:
  friend Recount;

  static constexpr unsigned kPointerBits = 48;
  static Record* record_in(uint64_t bucket) {
    // NOLINTNEXTLINE(performance-no-int-to-ptr)
    return reinterpret_cast<Record*>(bucket & ((uint64_t{1} << kPointerBits) - 1));
  }

  struct Part {
    uint64_t* buckets = nullptr;  // An empty bucket is 0.
    uint32_t capacity = 0;        // 0 or a power of two
    uint32_t size = 0;

    size_t home(uint64_t hash_or_bucket) const { return (hash_or_bucket >> kPointerBits) & (capacity - 1); }
    size_t after(size_t at) const { return (at + 1) & (capacity - 1); }
    template <class Fn>
    uint64_t* find(uint64_t hash, Fn matches) const {
      if (size == 0) return nullptr;
      for (size_t at = home(hash); buckets[at] != 0; at = after(at))
        if ((buckets[at] ^ hash) >> kPointerBits == 0 && matches(*record_in(buckets[at]))) return &buckets[at];
      return nullptr;
    }
    void insert(Heap& heap, uint64_t bucket);
    void erase(size_t at);
    // Makes new buckets for `room` records, and inserts those that are not 0 again.
    void rebuild(Heap& heap, size_t room);
    void prefetch_records() const;
  };

  Part& part(size_t number) { return number == 0 ? first_ : (*more_)[number - 1]; }
  size_t number_of_part(uint64_t hash) const;
  const Part& part_of(uint64_t hash) const {
    const size_t number = more_ ? number_of_part(hash) : 0;
    return number == 0 ? first_ : (*more_)[number - 1];
  }
  void add_part(Heap& heap);

  Part first_;
  std::unique_ptr<std::vector<Part>> more_;  // Null while there is only one part.
  size_t size_ = 0;
};

template <class Fn>
size_t RecordMap::erase_if(Heap& heap, size_t number, Fn erases) {
  Part& from = part(number);
  const size_t before = from.size;
  from.prefetch_records();
  for (size_t at = 0; at < from.capacity; ++at) {
    if (from.buckets[at] == 0 || !erases(*record_in(from.buckets[at]))) continue;
    Record::destroy(heap, record_in(from.buckets[at]));
    from.buckets[at] = 0;
    --from.size;
    --size_;
  }
  if (from.size < before) from.rebuild(heap, from.size);
  return before;
}

}  // namespace mneme::kv
