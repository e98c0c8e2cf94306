// Intercepts calls between Lua's own source files, to keep frozen tables read-only, and to charge for work that takes
// longer than an instruction. Lua's libraries use the same functions, so table.sort or string.upper pay here too.
#include <algorithm>
#include <array>
#include <bit>
#include <climits>
#include <cmath>
#include <cstring>
#include <new>
#include <utility>

#include "core/base/hash.h"
#include "core/base/text.h"
#include "core/script/vm/internals.h"
#include "core/script/vm/rehash.h"
#include "core/script/vm/sandbox.h"

namespace mneme::script::intercept {

using abi::Table;
using abi::Value;

const Value* get(Table*, const Value*) INTERCEPTS(luaH_get);
const Value* get_at(Table*, int) INTERCEPTS(luaH_getnum);
Value* set(lua_State*, Table*, const Value*) INTERCEPTS(luaH_set);
Value* set_at(lua_State*, Table*, int) INTERCEPTS(luaH_setnum);
int set_metatable(lua_State*, int) INTERCEPTS(lua_setmetatable);
int length(Table*) INTERCEPTS(luaH_getn);
int next(lua_State*, Table*, Value*) INTERCEPTS(luaH_next);
void call_from_c(lua_State*, Value*, int) INTERCEPTS(luaD_call);
int call_from_lua(lua_State*, Value*, int) INTERCEPTS(luaD_precall);
int return_from_lua(lua_State*, Value*) INTERCEPTS(luaD_poscall);
void* find_upvalue(lua_State*, Value*) INTERCEPTS(luaF_findupval);
int reserve_stack(lua_State*, int) INTERCEPTS(lua_checkstack);
void throw_error(lua_State*, int) INTERCEPTS(luaD_throw);
int find_frame(lua_State*, int, lua_Debug*) INTERCEPTS(lua_getstack);
void offer_collection(lua_State*) INTERCEPTS(luaC_step);
int parse_number(const char*, double*) INTERCEPTS(luaO_str2d);
abi::String* intern(lua_State*, const char*, size_t) INTERCEPTS(luaS_newlstr);

namespace {

constexpr size_t kSmallTableSlots = 32;        // Up to this size, operations on a table have a flat price.
constexpr uint32_t kLargestKey = INT_MAX - 2;  // Lua's MAX_INT

// The nodes that a lookup of `key` may visit.
uint64_t collisions(const Table& table, const Value& key) {
  const auto mask = static_cast<uint32_t>(table.node_count() - 1);
  if (key.type == LUA_TNUMBER && std::isnan(key.number)) return mask;  // the price must not depend on the bits of a NaN
  uint64_t count = 0;
  for (const abi::Node* node = table.nodes + main_position(key, mask); node != nullptr; node = node->next) ++count;
  return count;
}

void charge_lookup(const Table& table, const Value& key) {
  charge(cost::kLookup * (table.node_count() > kSmallTableSlots ? collisions(table, key) : 1));
}

Value number_value(int number) { return {.number = static_cast<double>(number), .type = LUA_TNUMBER}; }

// What luaH_getn() returns for a table whose array is full. It doubles the key until there is no value, and then
// bisects. If the key overflows first, it counts from 1.
int length_beyond_array(Table& table) {
  const auto has = [&](uint32_t key) {
    const auto number = static_cast<int>(key);
    Sandbox::current().charge_host(
        number <= table.array_size ? 1 : cost::kLookup * collisions(table, number_value(number)));
    return luaH_getnum(&table, number)->type != LUA_TNIL;
  };
  auto present = static_cast<uint32_t>(table.array_size);
  uint32_t absent = present + 1;
  while (has(absent)) {
    present = std::exchange(absent, 2 * absent);
    if (absent <= kLargestKey) continue;
    // So many nodes are not in the CPU's caches, and a read from memory takes as long as ten lookups.
    for (present = 0; has(present + 1); ++present) Sandbox::current().charge_host(10 * cost::kLookup);
    return static_cast<int>(present);
  }
  while (absent - present > 1) {
    const uint32_t middle = (present + absent) / 2;
    (has(middle) ? present : absent) = middle;
  }
  return static_cast<int>(present);
}

void require_writable(lua_State* lua, const void* table) {
  if (Sandbox::current().is_read_only(table)) luaG_runerror(lua, "Attempt to modify a readonly table");
}

// The place of `key` in the order of next(): first the array, then the nodes. 0 if the table lacks the key.
size_t slot_of_key(Table& table, const Value& key) {
  charge_lookup(table, key);
  const auto found = reinterpret_cast<uintptr_t>(luaH_get(&table, &key));
  const auto array_size = static_cast<size_t>(table.array_size);
  const size_t in_array = (found - reinterpret_cast<uintptr_t>(table.array)) / sizeof(Value);
  if (in_array < array_size) return in_array;
  const size_t in_nodes = (found - reinterpret_cast<uintptr_t>(table.nodes)) / sizeof(abi::Node);
  return in_nodes < table.node_count() ? array_size + in_nodes : 0;
}

void charge_values_from(lua_State* lua, const Value* first, uint64_t flat) {
  charge(flat + cost::of_moving(static_cast<uint64_t>(abi::thread_of(lua).top - first)));
}

// Short strings have Lua's hash, so pairs() and cjson.encode() list them in the same order as in Redis. Of a long
// string Lua hashes only some bytes, so similar keys or JSON documents would all collide.
uint32_t hash_of_string(std::string_view text) {
  constexpr size_t kShortBytes = 64;
  if (text.size() > kShortBytes) return static_cast<uint32_t>(xxh3(text));
  auto hash = static_cast<uint32_t>(text.size());
  for (size_t i = text.size(); i-- > 0;) hash ^= (hash << 5) + (hash >> 2) + static_cast<uint8_t>(text[i]);
  return hash;
}

}  // namespace

const Value* get(Table* table, const Value* key) {
  charge_lookup(*table, *key);
  return luaH_get(table, key);
}

const Value* get_at(Table* table, int key) {
  charge_lookup(*table, number_value(key));
  return luaH_getnum(table, key);
}

Value* set(lua_State* lua, Table* table, const Value* key) {
  require_writable(lua, table);
  charge_lookup(*table, *key);
  if (table->node_count() > kSmallTableSlots) Sandbox::current().charge_host(steps_of_rehashing(*table, *key));
  const abi::Node* nodes = table->nodes;
  Value* slot = luaH_set(lua, table, key);
  if (table->nodes != nodes) charge(cost::of_moving(table->slots()) + cost::kLookup * table->node_count());  // rehashed
  return slot;
}

Value* set_at(lua_State* lua, Table* table, int key) {
  const Value number = number_value(key);
  return set(lua, table, &number);
}

int set_metatable(lua_State* lua, int index) {
  if (lua_istable(lua, index)) require_writable(lua, lua_topointer(lua, index));
  return lua_setmetatable(lua, index);
}

int length(Table* table) {
  charge(std::bit_width(table->slots()) + cost::kLookup * table->log2_nodes);  // a binary search
  const bool ends_in_array = table->array_size > 0 && table->array[table->array_size - 1].type == LUA_TNIL;
  return ends_in_array || table->log2_nodes == 0 ? luaH_getn(table) : length_beyond_array(*table);
}

// Skips empty slots, of which a table may have millions.
int next(lua_State* lua, Table* table, Value* key) {
  charge(cost::kCall);
  if (table->slots() <= kSmallTableSlots) return luaH_next(lua, table, key);
  const size_t from = slot_of_key(*table, *key);
  const int found = luaH_next(lua, table, key);
  const size_t to = found != 0 ? slot_of_key(*table, *key) : table->slots();
  if (to > from) charge(cost::of_moving(to - from));
  return found;
}

void call_from_c(lua_State* lua, Value* function, int results) {
  charge_values_from(lua, function, cost::kCall);
  luaD_call(lua, function, results);
}

int call_from_lua(lua_State* lua, Value* function, int results) {
  charge_values_from(lua, function, cost::kCall);
  return luaD_precall(lua, function, results);
}

int return_from_lua(lua_State* lua, Value* first_result) {
  charge_values_from(lua, first_result, 0);
  return luaD_poscall(lua, first_result);
}

void* find_upvalue(lua_State* lua, Value* variable) {
  charge_values_from(lua, variable, 0);
  return luaF_findupval(lua, variable);
}

int reserve_stack(lua_State* lua, int values) {
  if (values > 0 && values <= LUAI_MAXCSTACK) charge(static_cast<uint64_t>(values));
  return lua_checkstack(lua, values);
}

void throw_error(lua_State* lua, int status) {
  Sandbox::current().charge_for_error();
  luaD_throw(lua, status);
}

int find_frame(lua_State* lua, int level, lua_Debug* frame) {
  charge(static_cast<uint64_t>(std::clamp(level, 0, LUAI_MAXCALLS)));
  return lua_getstack(lua, level, frame);
}

// Replaces the steps of the incremental collector by whole collections, after which the heap can join its holes.
void offer_collection(lua_State* lua) {
  if (Sandbox& sandbox = Sandbox::current(); sandbox.is_collection_due()) sandbox.collect_garbage(lua);
}

int parse_number(const char* text, double* number) {
  const size_t size = std::strlen(text);
  charge(cost::kValue + cost::of_scanning(size));
  const int64_t integer = whole_number<int64_t>({text, size}).value_or(0);
  if (integer == 0) return luaO_str2d(text, number);  // not an integer, or "-0", which has a sign
  *number = static_cast<double>(integer);
  return 1;
}

// Collections are never partly done, so every string in the buckets is alive.
abi::String* intern(lua_State* lua, const char* bytes, size_t size) {
  const std::string_view text(bytes, size);
  const uint64_t price = cost::kLookup + cost::of_copying(size);
  charge(price);
  abi::Shared& shared = *abi::thread_of(lua).shared;
  const uint32_t hash = hash_of_string(text);
  abi::String*& bucket = shared.buckets[hash & (shared.bucket_count - 1)];
  for (abi::String* known = bucket; known != nullptr; known = known->next) {
    charge(known->hash == hash ? price : cost::kLookup);
    if (known->hash == hash && std::string_view(known->bytes(), known->size) == text) return known;
  }
  void* block = luaM_realloc_(lua, nullptr, 0, sizeof(abi::String) + size + 1);
  auto* added = new (block) abi::String{bucket, LUA_TSTRING, static_cast<uint8_t>(shared.white & 3), 0, hash, size};
  added->bytes()[text.copy(added->bytes(), size)] = '\0';
  bucket = added;
  if (++shared.strings > shared.bucket_count) luaS_resize(lua, static_cast<int>(2 * shared.bucket_count));
  return added;
}

}  // namespace mneme::script::intercept
