// When this node has last used each key, and how often: for the policies of eviction (core/shard/eviction.h), and for
// OBJECT IDLETIME and OBJECT FREQ.
//
// The table knows keys only by their hashes, so it also covers keys that are not in memory. A key has one of six cells
// in its bucket, and displaces the one that was used least recently. So a key without a cell is older than its
// neighbours. No replicated state: each node notes the writes that it applies and the reads that it serves
// (use_recorder.h), and no result of apply may depend on it.
#pragma once

#include <array>
#include <cstdint>
#include <utility>
#include <vector>

#include "core/base/time.h"

namespace mneme::kv {

struct KeyUse {
  uint32_t idle_ticks = UINT32_MAX;  // The ticks since the last use, or UINT32_MAX if no use is known.
  uint16_t count = 0;                // The uses after the key's creation. Halves every kHalfLifeTicks.

  bool is_known() const { return idle_ticks != UINT32_MAX; }
  bool operator==(const KeyUse&) const = default;
};

// Convert between a count of uses and the expected value of Valkey's logarithmic counter, which is 5 for a new key.
uint8_t frequency_after(uint16_t count);
uint16_t count_for_frequency(uint8_t frequency);

class AccessTimes {
 public:
  static constexpr Duration kTick = 10ms;
  static constexpr uint32_t kHalfLifeTicks = 5min / kTick;

  // The hash by which the table knows a key.
  static uint64_t hash_of(uint64_t key_hash, uint8_t database) { return key_hash + database * 0x9e3779b97f4a7c15; }

  // The table grows with the keys that it notes, within `max_bytes`. `keys` is the node's number of keys. The table
  // keeps what it knows, unless it must shrink. Nothing is noted before the first call.
  void set_bound(size_t keys, size_t max_bytes);
  // Time stands still between two calls.
  void set_time(Instant now) { tick_ = static_cast<uint32_t>(Duration(now.ns) / kTick); }

  void note(uint64_t hash, bool counts);
  void set(uint64_t hash, KeyUse use);
  void forget(uint64_t hash);
  // Keys have changed their hashes, so one without a cell may just have been used.
  void note_renumbering() { complete_since_ = tick_; }

  KeyUse find(uint64_t hash) const;
  // For a key that find() does not know, returns a lower bound on the time since this node has used it.
  uint32_t least_idle_ticks(uint64_t hash) const;
  size_t bytes() const { return buckets_ * sizeof(Bucket); }
  void prefetch(uint64_t hash) const { __builtin_prefetch(bucket_of(hash)); }

 private:
  static constexpr size_t kCells = 6;
  static constexpr size_t kParts = 64;

  struct alignas(64) Bucket {
    std::array<uint32_t, kCells> tags{};  // 0 marks a free cell.
    std::array<uint32_t, kCells> ticks{};
    std::array<uint16_t, kCells> counts{};
    uint32_t displaced_tick = 0;  // no key without a cell has been used later

    size_t cell_of(uint32_t tag) const;  // Returns kCells if no cell has the tag.
  };
  // Each part grows by itself, so no step copies much.
  struct Part {
    std::vector<Bucket> buckets;
    size_t used_cells = 0;

    size_t place_of(uint32_t tag) const { return (tag << 2) * buckets.size() >> 32; }  // Uses the tag's low 30 bits.
  };

  static size_t part_of(uint64_t hash) { return (hash >> 16) % kParts; }
  static uint32_t tag_of(uint64_t hash) { return static_cast<uint32_t>(hash >> 22) | 1U << 31; }
  // Returns null if the hash's part is empty.
  const Bucket* bucket_of(uint64_t hash) const {
    const Part& part = parts_[part_of(hash)];
    return part.buckets.empty() ? nullptr : &part.buckets[part.place_of(tag_of(hash))];
  }
  Bucket* bucket_of(uint64_t hash) { return const_cast<Bucket*>(std::as_const(*this).bucket_of(hash)); }
  KeyUse use_of(const Bucket& bucket, size_t cell) const;
  void add(uint64_t hash, KeyUse use);
  void resize(Part& part, size_t buckets);
  void insert(Part& part, uint32_t tag, uint32_t tick, uint16_t count);
  uint32_t later_of(uint32_t a, uint32_t b) const { return tick_ - a < tick_ - b ? a : b; }  // ticks wrap around

  std::array<Part, kParts> parts_;
  size_t buckets_ = 0;      // The sum over all parts.
  size_t max_buckets_ = 0;  // The bound for each part. 0 until set_bound() is called.
  uint32_t tick_ = 0;
  uint32_t complete_since_ = 0;  // the tick from which on each use is in a cell or in a displaced_tick
};

}  // namespace mneme::kv
