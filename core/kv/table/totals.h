// The sums that a table keeps over its keys, for each slot and for all slots, and what one key adds to them.
//
// They describe all keys, in memory or not, including expired ones that are not removed yet. So replicas with the same
// keys have the same totals, and a split divides them without looking at a key.
#pragma once

#include <cstdint>
#include <string_view>

#include "core/kv/value.h"

namespace mneme::kv {

struct Totals {
  uint64_t keys = 0;
  uint64_t bytes = 0;        // by bytes_of()
  uint64_t entry_bytes = 0;  // about what the keys take in one run, before compression
  uint64_t digest = 0;       // the sum of a hash of each key with its value and expiry, modulo 2^64
  uint64_t expiring = 0;     // keys with an expiry
  unsigned __int128 expiry_sum = 0;

  bool operator==(const Totals&) const = default;
  Totals& operator+=(const Totals& other) {
    keys += other.keys;
    bytes += other.bytes;
    entry_bytes += other.entry_bytes;
    digest += other.digest;
    expiring += other.expiring;
    expiry_sum += other.expiry_sum;
    return *this;
  }
  Totals& operator-=(const Totals& other) {
    keys -= other.keys;
    bytes -= other.bytes;
    entry_bytes -= other.entry_bytes;
    digest -= other.digest;
    expiring -= other.expiring;
    expiry_sum -= other.expiry_sum;
    return *this;
  }
};

struct SlotTotals {
  uint8_t database = 0;
  uint16_t slot = 0;
  Totals totals;
};

// The size and hash of a value. With them a key can be replaced without reading its value.
struct Content {
  uint64_t size = 0;  // see Head::size
  uint64_t hash = 0;
};

// The bytes of a value whose elements are entries of their own, as four numbers of 8 bytes.
struct CollectionHead {
  uint64_t generation = 0;  // names the elements in the files; differs between replicas
  uint64_t count = 0;
  uint64_t bytes = 0;   // of the elements
  uint64_t digest = 0;  // the sum of a hash of each element

  void add(std::string_view name, std::string_view value);
  void remove(std::string_view name, std::string_view value);

  bool operator==(const CollectionHead&) const = default;
  std::string_view encoded() const { return {reinterpret_cast<const char*>(this), sizeof *this}; }
  static CollectionHead decode(std::string_view bytes);  // of exactly that size
};

[[nodiscard]] uint64_t hash_of_key(std::string_view key);
[[nodiscard]] Content content_of(Kind kind, std::string_view bytes);
[[nodiscard]] Totals totals_of(size_t key_bytes, uint64_t key_hash, Content content, int64_t expire_at_ms);

}  // namespace mneme::kv
