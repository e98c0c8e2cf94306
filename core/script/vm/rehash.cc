#include "core/script/vm/rehash.h"

#include <array>
#include <bit>
#include <cmath>
#include <span>
#include <vector>

#include "core/script/vm/heap.h"

namespace mneme::script {

namespace {

constexpr int kArrayBits = 26;  // Lua's MAXBITS

// Returns 0 if the key cannot be in a table's array part.
uint32_t array_index_of(const abi::Value& key) {
  const bool fits = key.type == LUA_TNUMBER && key.number >= 1 && key.number <= 1 << kArrayBits;
  const auto index = fits ? static_cast<uint32_t>(key.number) : 0;
  return fits && static_cast<double>(index) == key.number ? index : 0;
}

// Lua looks for a free node below `last_free`, and never comes back to one that has a key.
bool has_free_node(abi::Table& table) {
  while (table.last_free > table.nodes && table.last_free[-1].key.type != LUA_TNIL) --table.last_free;
  return table.last_free > table.nodes;
}

template <class Visitor>
void visit_keys(const abi::Table& table, const abi::Value& added, Visitor visitor) {
  visitor(added);
  for (int at = 0; at < table.array_size; ++at)
    if (table.array[at].type != LUA_TNIL) visitor(abi::Value{.number = at + 1.0, .type = LUA_TNUMBER});
  for (const abi::Node& node : std::span(table.nodes, table.node_count()))
    if (node.value.type != LUA_TNIL) visitor(node.key);
}

}  // namespace

uint32_t main_position(const abi::Value& key, uint32_t mask) {
  if (key.type == LUA_TSTRING) return key.string->hash & mask;
  if (key.type > LUA_TSTRING) return Heap::offset_of(key.string) % mask;
  if (key.type != LUA_TNUMBER || key.number == 0) return 0;
  const auto halves = std::bit_cast<std::array<uint32_t, 2>>(key.number);
  return (halves[0] + halves[1]) % mask;
}

uint64_t steps_of_rehashing(abi::Table& table, const abi::Value& key) {
  if (has_free_node(table) || (key.type == LUA_TNUMBER && std::isnan(key.number))) return 0;
  const abi::Value nil{.type = LUA_TNIL};
  if (luaH_get(&table, &key) != luaH_get(&table, &nil)) return 0;  // the key has a place, with or without a value
  const auto old_mask = static_cast<uint32_t>(table.node_count() - 1);
  if (table.nodes[main_position(key, old_mask)].value.type == LUA_TNIL) return 0;

  // The new array is the largest power of two that the keys fill by more than half.
  std::array<uint32_t, kArrayBits + 1> by_width{};
  uint32_t keys = 0;
  visit_keys(table, key, [&](const abi::Value& one) {
    ++keys;
    if (const uint32_t index = array_index_of(one)) ++by_width[std::bit_width(index - 1)];
  });
  uint32_t array_size = 0, in_array = 0;
  for (uint32_t width = 0, below = 0; width <= kArrayBits; ++width) {
    below += by_width[width];
    if (by_width[width] == 0 || below <= (1U << width) / 2) continue;
    array_size = 1U << width;
    in_array = below;
  }
  if (keys - in_array < 2) return table.slots();

  std::vector<uint32_t> chains(std::bit_ceil(keys - in_array));
  uint64_t steps = table.slots();
  visit_keys(table, key, [&](const abi::Value& one) {
    if (array_index_of(one) - 1 >= array_size) steps += chains[main_position(one, chains.size() - 1)]++;
  });
  return steps;
}

}  // namespace mneme::script
