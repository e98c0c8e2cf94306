// The sums that a table keeps over its keys, for each slot and for all slots, and what one key adds to them.
//
// They describe all keys, in memory or not, including expired ones that are not removed yet. So replicas with the same
// keys have the same totals, and a split divides them without looking at a key.
#pragma once

#include <compare>
#include <cstdint>
#include <string_view>

#include "core/kv/state/value.h"

namespace mneme::kv {

struct Totals {
  uint64_t keys = 0;
  uint64_t bytes = 0;        // The sum of bytes_of() over the keys.
  uint64_t entry_bytes = 0;  // The approximate size of the keys in one run, before compression.
  uint64_t digest = 0;       // the sum of a hash of each key with its value and expiry, modulo 2^64
  uint64_t expiring = 0;     // keys with an expiry
  uint64_t timed = 0;        // hashes with fields that expire
  unsigned __int128 expiry_sum = 0;

  bool has_expiries() const { return expiring > 0 || timed > 0; }

  bool operator==(const Totals&) const = default;
  Totals& operator+=(const Totals& other) {
    keys += other.keys;
    bytes += other.bytes;
    entry_bytes += other.entry_bytes;
    digest += other.digest;
    expiring += other.expiring;
    timed += other.timed;
    expiry_sum += other.expiry_sum;
    return *this;
  }
  Totals& operator-=(const Totals& other) {
    keys -= other.keys;
    bytes -= other.bytes;
    entry_bytes -= other.entry_bytes;
    digest -= other.digest;
    expiring -= other.expiring;
    timed -= other.timed;
    expiry_sum -= other.expiry_sum;
    return *this;
  }
};

// Upper bounds on sizes, for estimates. They never shrink, and are capped at limits::kMaxValueBytes.
struct Longest {
  uint64_t value = 0;  // The longest string, or name or value of a field.
  uint64_t entry = 0;  // Leaves out large strings, so it is about the maximum that one read of a file needs.

  void raise(Longest other) { *this = {std::max(value, other.value), std::max(entry, other.entry)}; }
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
  uint64_t stored = size;  // The approximate size of the value in one run.
};

// The sums over some elements of a large value.
struct ElementSums {
  uint64_t count = 0;
  uint64_t bytes = 0;   // The sum of bytes_of_element().
  uint64_t digest = 0;  // the sum of a hash of each element

  static ElementSums of(std::string_view name, std::string_view value);

  bool operator==(const ElementSums&) const = default;
  ElementSums& operator+=(const ElementSums& other) {
    return *this = {count + other.count, bytes + other.bytes, digest + other.digest};
  }
  ElementSums& operator-=(const ElementSums& other) {
    return *this = {count - other.count, bytes - other.bytes, digest - other.digest};
  }
};
constexpr uint64_t bytes_of_element(size_t name_and_value) { return 32 + name_and_value; }
// A page whose parts take more than this is written whole again.
constexpr uint64_t max_stored_bytes(uint64_t element_bytes) { return element_bytes + element_bytes / 4; }

// Names the elements of a large value in the runs (core/kv/stored/layout.h).
//
//   bits 0 to 47    a serial number, which differs between replicas
//   bits 48 to 61   if the value is paged: its home, the slot in which it was made
//   bit 63          the value is paged. Otherwise it is flat, as before cluster version 4
struct Generation {
  uint64_t bits = 0;

  static Generation paged(uint64_t serial, uint16_t home) {
    return {uint64_t{1} << 63 | uint64_t{home} << 48 | serial};
  }
  uint64_t serial() const { return bits & ((uint64_t{1} << 48) - 1); }
  uint16_t home() const { return bits >> 48 & 0x3fff; }
  bool is_paged() const { return bits >> 63 != 0; }
  auto operator<=>(const Generation&) const = default;
};

// The Value::bytes of a large value: these members, as numbers of 8 bytes, up to the last one that the value uses.
struct CollectionHead {
  static constexpr size_t kBytes = 32;  // The size up to and including `sums`.
  static constexpr size_t kStringBytes = 40;

  Generation generation;
  ElementSums sums;
  uint64_t length = 0;    // Set only for a string.
  ElementSums deadlines;  // Set only for a timed hash: the sums of its second tree.
  FieldTimes times;       // Set only for a timed hash.

  uint64_t size() const { return length != 0 ? length : sums.bytes + deadlines.bytes; }  // see Head::size
  bool operator==(const CollectionHead&) const = default;
  std::string_view encoded() const {
    return {reinterpret_cast<const char*>(this), deadlines.count != 0 ? sizeof *this
                                                 : length != 0        ? kStringBytes
                                                                      : kBytes};
  }
  static CollectionHead decode(std::string_view bytes);  // `bytes` must have one of the sizes that encoded() gives.
};

[[nodiscard]] uint64_t hash_of_key(std::string_view key);
[[nodiscard]] Content content_of(Kind kind, std::string_view bytes);
[[nodiscard]] Totals totals_of(size_t key_bytes, uint64_t key_hash, Kind kind, Content content, int64_t expire_at_ms);

}  // namespace mneme::kv
