// What lists and sorted sets have in common: reading and removing a range of ranks, and popping from either end.
#pragma once

#include <algorithm>
#include <functional>

#include "core/kv/commands/collections.h"

namespace mneme::kv {

// The ranks [begin, end).
struct Ranks {
  size_t begin = 0;
  size_t end = 0;

  size_t size() const { return end - begin; }
  // At most `count` of these ranks, after skipping `offset` of them in the given direction.
  Ranks part(Direction direction, size_t offset, size_t count) const {
    offset = std::min(offset, size());
    count = std::min(count, size() - offset);
    return direction == Direction::kForward ? Ranks{begin + offset, begin + offset + count}
                                            : Ranks{end - offset - count, end - offset};
  }
};

// The arguments `start stop` of LRANGE and ZRANGE. Both are included, and -1 is the last element.
struct IndexRange {
  int64_t start = 0;
  int64_t stop = 0;

  static std::optional<IndexRange> parse(std::string_view start, std::string_view stop);
  // With kBackward, index 0 is the highest rank.
  Ranks ranks(size_t size, Direction direction = Direction::kForward) const;
};

inline constexpr std::string_view kNegativeCount = "ERR value is out of range, must be positive";
inline constexpr std::string_view kNoKeysCounted = "ERR numkeys should be greater than 0";

// Returns nullopt if the text is not an integer, or is below `least`.
[[nodiscard]] std::optional<size_t> parse_size_from(int64_t least, std::string_view text);

// For CommandTraits::max_values.
size_t values_of_pop(Args args);          // COMMAND key [count]
size_t values_of_index_range(Args args);  // COMMAND key start stop

using PutField = void (*)(std::string& out, FieldView field);
inline void put_field_name(std::string& out, FieldView field) { protocol::put_bulk(out, field.name); }

// Appends fields to a reply. Returns false if the reply got too long; an error has then replaced it.
bool put_ranks(std::string& out, ReplyBound bound, const CollectionView& view, Ranks ranks, Direction direction,
               PutField put);
// `view` must be the collection at `key`.
void erase_ranks(Store& store, std::string_view key, CollectionView view, Ranks ranks);

// How a pop command replies.
struct PopForm {
  void (*put_header)(std::string& out, std::string_view key, size_t count);
  PutField put_field;
};

// Removes the first `count` fields in the given direction, unless they do not fit into a reply.
void pop_ranks(Store& store, std::string_view key, const CollectionView& view, Direction direction, size_t count,
               PopForm form, std::string& out);
// Like pop_ranks(), for the first of the keys that exists. Replies with a null array if none does.
void pop_first_key(Store& store, Args keys, Type type, Direction direction, size_t count, PopForm form,
                   std::string& out);

// The direction that leads away from an end: LEFT or RIGHT of a list, MIN or MAX of a sorted set.
[[nodiscard]] std::optional<Direction> parse_end(Type type, std::string_view word);
// Appends an error reply if it returns false.
bool is_timeout(std::string_view text, std::string& out);
// COMMAND [timeout] numkeys key... end [COUNT count]: LMPOP, ZMPOP and their blocking forms.
void pop_counted_keys(Args args, Store& store, std::string& out, Type type, bool has_timeout, PutField put);

// The keyspace event of a pop from a list, set or sorted set.
void notify_pop(Store& store, std::string_view key, Type type, Direction direction);

}  // namespace mneme::kv
