// A field of a large value in memory.
#pragma once

#include <algorithm>
#include <bit>
#include <cstdint>
#include <string>
#include <string_view>

#include "core/base/hash.h"
#include "core/kv/pages/heap.h"
#include "core/kv/stored/field_key.h"
#include "core/kv/stored/totals.h"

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
  // Drops one owner, and frees the field with the last. `field` may be null.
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

}  // namespace mneme::kv
