// What the commands of hashes, lists, sets, sorted sets and streams have in common.
#pragma once

#include <vector>

#include "core/kv/replies/errors.h"
#include "core/kv/table/reading.h"
#include "core/protocol/reply.h"

namespace mneme::kv {

// Returns nullopt and appends an error reply if the key has another type. `source` is a Store or a Reading.
template <class Source>
std::optional<CollectionView> collection_of(Source& source, std::string_view key, Type type, std::string& out) {
  std::optional<CollectionView> view = source.collection(key, type);
  if (!view) protocol::put_error(out, kWrongType);
  return view;
}

inline bool is_full(const Store& store, const CollectionView& view) {
  return store.collection_limit != 0 && view.bytes >= store.collection_limit;
}
// Both append an error reply if they return false.
bool may_grow(const Store& store, const CollectionView& view, std::string& out);
bool is_short_name(std::string_view name, std::string& out);

// True if the collection's size alone shows that its names and values exceed a reply, so none needs to be read.
bool exceeds_reply(const Store& store, const CollectionView& view);

// For CommandTraits::max_values. all_values() is for commands that may return every field, each at most once. The other
// two return the n of a final "COUNT n", or `otherwise` without that option.
inline size_t all_values(Args /*args*/) { return SIZE_MAX; }
size_t values_of_count(Args args, size_t otherwise);
template <size_t otherwise>
size_t counted_values(Args args) {
  return values_of_count(args, otherwise);
}

// Draws `count` different ranks below `size`, in ascending order. `pick` is the random seed.
std::vector<size_t> distinct_ranks(size_t count, size_t size, uint64_t pick, Meter& meter);

// COMMAND key. Loads no large collection.
void count_fields_of(Type type, Args args, Reading& reading, std::string& out);
template <Type type>
void count_fields(Args args, Reading& reading, std::string& out) {
  count_fields_of(type, args, reading, out);
}

// COMMAND key name
template <Type type>
void has_field(Args args, Reading& reading, std::string& out) {
  if (const auto view = collection_of(reading, args[1], type, out))
    protocol::put_integer(out, view->find(args[2]) ? 1 : 0);
}

// COMMAND key name...
template <Type type>
void erase_fields(Args args, Store& store, std::string& out) {
  if (!collection_of(store, args[1], type, out)) return;
  int64_t erased = 0;
  for (const std::string_view name : args.subspan(2)) erased += store.erase_field(args[1], name) ? 1 : 0;
  if (erased > 0 && type == Type::kHash) store.notify_removal(EventClass::kHash, "hdel", args[1]);
  if (erased > 0 && type == Type::kSet) store.notify_removal(EventClass::kSet, "srem", args[1]);
  if (erased > 0 && type == Type::kSortedSet) store.notify_removal(EventClass::kSortedSet, "zrem", args[1]);
  protocol::put_integer(out, erased);
}

// How a reply shows the fields of a type.
struct FieldForm {
  Type type;
  std::string_view option;  // The option that asks random_fields() for the values, such as "withscores".
  void (*put_value)(std::string& out, std::string_view value) = nullptr;  // Null if the type has no values.
};

// COMMAND key [count [OPTION]]. A negative count allows repetitions.
void random_fields(Args args, Reading& reading, std::string& out, const FieldForm& form);
// COMMAND key cursor [MATCH pattern] [COUNT n] [NOVALUES | NOSCORES]. The cursor is a position (collection_view.h), so
// any replica can continue.
void scan_fields(Args args, Reading& reading, std::string& out, const FieldForm& form);

}  // namespace mneme::kv
