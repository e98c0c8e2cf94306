// The orders in which the trees of a large value keep its fields, in memory and in files.
#pragma once

#include <algorithm>
#include <bit>
#include <string>
#include <string_view>

#include "core/base/bytes.h"
#include "core/base/hash.h"
#include "core/kv/state/value.h"

namespace mneme::kv {

struct FieldView {
  std::string_view name;
  std::string_view value;
};

enum class Direction : uint8_t { kForward, kBackward };

// A place in an order. The number decides most comparisons, so a search seldom reads a field.
struct FieldKey {
  uint64_t number = 0;
  std::string_view name;

  auto operator<=>(const FieldKey&) const = default;
  // Decodes the form that an inner page stores. `bytes` must have at least 8 bytes.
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
// timed hash, for its deadlines (deadline_format.h).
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
  return type == Type::kList || type == Type::kStream || type == Type::kString || type == Type::kDocument;
}

inline FieldKey key_of(Type type, Order order, FieldView field) {
  constexpr uint64_t kFieldSeed = 0x6d6e656d652e6631;  // Must not change: pages and clients' cursors depend on it.
  if (order == Order::kByValue) return {leading_number(field.value), field.name};
  return {is_sorted_by_name(type) ? leading_number(field.name) : xxh3(field.name, kFieldSeed), field.name};
}

}  // namespace mneme::kv
