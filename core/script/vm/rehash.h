// Predicts what Lua does when a table is full. Lua cannot be interrupted while it moves the keys to larger nodes, and
// that takes minutes if a script has chosen keys that collide only there. So the script pays first.
#pragma once

#include <cstdint>

#include "core/script/vm/internals.h"

namespace mneme::script {

// The index of the first node of the key's chain. `mask` is the number of nodes minus 1, and must not be 0. The key
// must not be NaN.
uint32_t main_position(const abi::Value& key, uint32_t mask);

// The collisions that luaH_set() will meet while it rehashes the table for this key; 0 if it will not rehash.
uint64_t steps_of_rehashing(abi::Table& table, const abi::Value& key);

}  // namespace mneme::script
