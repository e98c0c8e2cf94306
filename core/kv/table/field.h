// A field of a large value in memory, and the orders in which trees keep fields (core/kv/collection_view.h).
#pragma once

#include <algorithm>
#include <bit>
#include <cstdint>
#include <string>
#include <string_view>

#include "core/base/hash.h"
#include "core/kv/collection_view.h"
#include "core/kv/table/heap.h"
#include "core/kv/table/totals.h"

namespace mneme::kv {

// Name and value follow the struct in the same allocation, and never change.
struct Field {
  uint64_t value_size : 29 = 0;
  uint64_t owners : 4 = 1;  // the two trees of a sorted set share a field, unless each has loaded it
  // The name of a string's chunk always has 8 bytes. So once the chunk's set bits are counted, their number takes the
  // place of that size.
  mutable uint64_t has_ones : 1 = 0;
  mutable uint64_t name_size_or_ones : 30 = 0;

  static Field* make(Heap& heap, std::string_view name, std::string_view value) {
    auto* field = new (heap.allocate(sizeof(Field) + name.size() + value.size()))
        Field{.value_size = value.size(), .name_size_or_ones = name.size()};
    std::ranges::copy(value, std::ranges::copy(name, reinterpret_cast<char*>(field + 1)).out);
    return field;
  }
  // By one of its owners. Takes null.
  static void release(Heap& heap, Field* field) {
    if (field != nullptr && --field->owners == 0)  // NOLINT(bugprone-narrowing-conversions): it has 4 bits
      heap.release(field, field->allocated_bytes());
  }

  size_t name_size() const { return has_ones != 0 ? sizeof(uint64_t) : name_size_or_ones; }
  size_t allocated_bytes() const { return sizeof(Field) + name_size() + value_size; }
  std::string_view name() const { return {reinterpret_cast<const char*>(this + 1), name_size()}; }
  std::string_view value() const { return {reinterpret_cast<const char*>(this + 1) + name_size(), value_size}; }
  FieldView view() const { return {name(), value()}; }
  uint64_t bytes() const { return bytes_of_element(name_size() + value_size); }
  ElementSums sums() const { return ElementSums::of(name(), value()); }
};

// A place in an order. The number decides most comparisons, so a search seldom reads a field.
struct FieldKey {
  uint64_t number = 0;
  std::string_view name;

  auto operator<=>(const FieldKey&) const = default;
  // As an inner page stores it; `bytes` has at least 8.
  static FieldKey decode(std::string_view bytes) {
    return {load_le<uint64_t>(as_bytes(bytes).data()), bytes.substr(8)};
  }
};

struct OwnedFieldKey {
  uint64_t number = 0;
  std::string name;

  static OwnedFieldKey of(FieldKey key) { return {key.number, std::string(key.name)}; }
  FieldKey view() const { return {number, name}; }
};

// Every large value has a tree that finds fields by name. A sorted set has a second one, by score; so has a
// timed hash, for its deadlines (deadlines.h).
enum class Order : uint8_t { kByName, kByValue };
constexpr Order order_of_ranks(Type type) { return type == Type::kSortedSet ? Order::kByValue : Order::kByName; }

// The first 8 bytes, as a number that sorts as they do.
inline uint64_t leading_number(std::string_view bytes) {
  if (bytes.size() >= sizeof(uint64_t)) return std::byteswap(load_le<uint64_t>(as_bytes(bytes).data()));
  uint8_t padded[sizeof(uint64_t)] = {};
  std::ranges::copy(bytes, padded);
  return std::byteswap(load_le<uint64_t>(padded));
}

// The other types are sorted by a hash of the name, which lets a scan continue on any replica.
constexpr bool is_sorted_by_name(Type type) {
  return type == Type::kList || type == Type::kStream || type == Type::kString;
}

inline FieldKey key_of(Type type, Order order, FieldView field) {
  constexpr uint64_t kFieldSeed = 0x6d6e656d652e6631;  // pages and clients' cursors depend on it
  if (order == Order::kByValue) return {leading_number(field.value), field.name};
  return {is_sorted_by_name(type) ? leading_number(field.name) : xxh3(field.name, kFieldSeed), field.name};
}

}  // namespace mneme::kv
