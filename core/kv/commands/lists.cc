// The commands on lists. A Direction names the end from which it leads away: kForward is LEFT, kBackward is RIGHT.
#include "core/kv/commands/lists.h"

#include <vector>

#include "core/kv/commands/ranks.h"
#include "core/kv/commands/rows.h"
#include "core/kv/commands/score.h"

namespace mneme::kv {

using namespace protocol;

namespace {

constexpr Direction kLeftEnd = Direction::kForward;
constexpr Direction kRightEnd = Direction::kBackward;

uint64_t position_at(const CollectionView& list, size_t rank) { return SortableBytes::decode(list.nth(rank).name); }

uint64_t position_beyond(uint64_t position, Direction end) {
  return end == kLeftEnd ? position - kPositionGap : position + kPositionGap;
}

uint64_t position_to_push(const CollectionView& list, size_t size, Direction end) {
  return size == 0 ? kMiddlePosition : position_beyond(position_at(list, end == kLeftEnd ? 0 : size - 1), end);
}

void set_element(Store& store, std::string_view key, uint64_t position, std::string_view element) {
  store.set_field(key, Type::kList, SortableBytes(position), element);
}

void put_list_element(std::string& out, FieldView field) { put_bulk(out, field.value); }

std::optional<FieldView> field_at_index(const CollectionView& list, int64_t index) {
  const Ranks ranks = IndexRange{index, index}.ranks(list.size());
  return ranks.size() == 0 ? std::nullopt : std::optional(list.nth(ranks.begin));
}

// The arguments of LREM and LPOS count from the right if they are negative.
std::pair<Direction, size_t> end_and_count(int64_t number) {
  const auto bits = static_cast<size_t>(number);
  return number < 0 ? std::pair(kRightEnd, -bits) : std::pair(kLeftEnd, bits);
}

// Calls visitor(rank, name) for the fields with the value `element`, until it returns false.
template <class Visitor>
void visit_matches(const CollectionView& list, Ranks ranks, Direction end, std::string_view element, Visitor visitor) {
  Ranks left = ranks;
  const auto match = [&](FieldView field) {
    const size_t rank = end == kLeftEnd ? left.begin++ : --left.end;
    return field.value != element || visitor(rank, field.name);
  };
  list.visit_ranks(ranks.begin, ranks.end, end, Viewed::kInPassing, std::cref(match));
}

void get_list_element(Args args, Reading& reading, std::string& out) {
  const auto list = collection_of(reading, args[1], Type::kList, out);
  if (!list) return;
  if (list->size() == 0) return put_null(out);
  const std::optional<int64_t> index = parse_integer(args[2]);
  if (!index) return put_error(out, kNotAnInteger);
  const std::optional<FieldView> field = field_at_index(*list, *index);
  if (field)
    put_bulk(out, field->value);
  else
    put_null(out);
}

void get_list_range(Args args, Reading& reading, std::string& out) {
  const std::optional<IndexRange> range = IndexRange::parse(args[2], args[3]);
  if (!range) return put_error(out, kNotAnInteger);
  const auto list = collection_of(reading, args[1], Type::kList, out);
  if (!list) return;
  const Ranks ranks = range->ranks(list->size());
  const ReplyBound bound(reading, out);
  put_array(out, ranks.size());
  put_ranks(out, bound, *list, ranks, kLeftEnd, put_list_element);
}

// The options of LPOS.
struct ListSearch {
  int64_t rank = 1;
  std::optional<size_t> count;       // 0: all matches
  std::optional<size_t> length = 0;  // MAXLEN: how many elements are searched. 0 means the whole list.

  // Returns an error message if the options are invalid.
  std::optional<std::string_view> parse(Args options) {
    for (; options.size() >= 2; options = options.subspan(2)) {
      if (equals_ignoring_case(options[0], "rank")) {
        const std::optional<int64_t> number = parse_integer(options[1]);
        if (!number) return kNotAnInteger;
        rank = *number;
        if (rank == 0)
          return "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use negative "
                 "to start from the end of the list";
      } else if (equals_ignoring_case(options[0], "count")) {
        count = parse_size_from(0, options[1]);
        if (!count) return "ERR COUNT can't be negative";
      } else if (equals_ignoring_case(options[0], "maxlen")) {
        length = parse_size_from(0, options[1]);
        if (!length) return "ERR MAXLEN can't be negative";
      } else {
        break;
      }
    }
    return options.empty() ? std::nullopt : std::optional(kSyntaxError);
  }
};

// LPOS key element [RANK rank] [COUNT count] [MAXLEN length]
void find_in_list(Args args, Reading& reading, std::string& out) {
  ListSearch search;
  if (const auto wrong = search.parse(args.subspan(3))) return put_error(out, *wrong);
  if (search.rank == INT64_MIN && reading.store.rules->valkey_replies)
    return put_error(out, "ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807");
  const auto list = collection_of(reading, args[1], Type::kList, out);
  if (!list) return;
  const auto [end, first_wanted] = end_and_count(search.rank);
  const Ranks searched = Ranks{0, list->size()}.part(end, 0, *search.length == 0 ? SIZE_MAX : *search.length);
  std::string indexes;
  size_t matches = 0, returned = 0;
  visit_matches(*list, searched, end, args[2], [&](size_t rank, std::string_view) {
    if (++matches < first_wanted) return true;
    put_integer(indexes, static_cast<int64_t>(rank));
    ++returned;
    return returned != search.count.value_or(1) && indexes.size() <= reading.store.max_reply_bytes();
  });
  if (!search.count && returned == 0) return put_null(out);
  const ReplyBound bound(reading, out);
  if (search.count) put_array(out, returned);
  too_long(out += indexes, bound);
}

template <Direction end, bool creates>
void push_elements(Args args, Store& store, std::string& out) {
  const auto list = collection_of(store, args[1], Type::kList, out);
  if (!list || !may_grow(store, *list, out)) return;
  const size_t size = list->size();
  if (size == 0 && !creates) return put_integer(out, 0);
  uint64_t position = position_to_push(*list, size, end);
  for (const std::string_view element : args.subspan(2)) {
    set_element(store, args[1], position, element);
    position = position_beyond(position, end);
  }
  store.notify(EventClass::kList, end == kLeftEnd ? "lpush" : "rpush", args[1]);
  put_integer(out, static_cast<int64_t>(size + args.size() - 2));
}

// LPOP and RPOP: key [count]
template <Direction end>
void pop_elements(Args args, Store& store, std::string& out) {
  if (args.size() > 3) return put_arity_error(out, end == kLeftEnd ? "lpop" : "rpop");
  if (args.size() == 3) {
    const std::optional<size_t> count = parse_size_from(0, args[2]);
    if (!count) return put_error(out, kNegativeCount);
    const auto header = [](std::string& reply, std::string_view, size_t popped) { put_array(reply, popped); };
    return pop_first_key(store, args.subspan(1, 1), Type::kList, end, *count, {header, put_list_element}, out);
  }
  const auto list = collection_of(store, args[1], Type::kList, out);
  if (!list) return;
  const std::optional<FieldView> field = field_at_index(*list, end == kLeftEnd ? 0 : -1);
  if (!field) return put_null(out);
  put_bulk(out, field->value);
  store.erase_field(args[1], field->name);
  notify_pop(store, args[1], Type::kList, end);
}

// BLPOP and BRPOP: key... timeout
template <Direction end>
void pop_element_blocking(Args args, Store& store, std::string& out) {
  if (!is_timeout(args.back(), out)) return;
  const auto header = [](std::string& reply, std::string_view key, size_t) {
    put_array(reply, 2);
    put_bulk(reply, key);
  };
  pop_first_key(store, args.subspan(1, args.size() - 2), Type::kList, end, 1, {header, put_list_element}, out);
}

template <bool blocking>
void pop_from_lists(Args args, Store& store, std::string& out) {
  pop_counted_keys(args, store, out, Type::kList, blocking, put_list_element);
}

// LMOVE, RPOPLPUSH and their blocking forms: source destination [end end] [timeout]
template <bool blocking>
void move_element(Args args, Store& store, std::string& out) {
  const bool names_ends = args.size() >= 5;
  const std::optional<Direction> from = names_ends ? parse_end(Type::kList, args[3]) : kRightEnd;
  const std::optional<Direction> to = names_ends ? parse_end(Type::kList, args[4]) : kLeftEnd;
  if (!from || !to) return put_error(out, kSyntaxError);
  if (blocking && !is_timeout(args.back(), out)) return;
  const auto source = collection_of(store, args[1], Type::kList, out);
  if (!source) return;
  const std::optional<FieldView> field = field_at_index(*source, *from == kLeftEnd ? 0 : -1);
  if (!field) return put_null(out);
  const auto target = collection_of(store, args[2], Type::kList, out);
  if (!target || (args[1] != args[2] && !may_grow(store, *target, out))) return;
  put_bulk(out, field->value);
  const uint64_t old_position = SortableBytes::decode(field->name);
  // The push comes first; otherwise a rotated list of one element would lose its time to live.
  set_element(store, args[2], position_to_push(*target, target->size(), *to), field->value);
  store.erase_field(args[1], SortableBytes(old_position));
  store.notify(EventClass::kList, *to == kLeftEnd ? "lpush" : "rpush", args[2]);
  notify_pop(store, args[1], Type::kList, *from);
}

// New positions, at equal distances, for a window of elements and for one that is inserted among them.
struct Relabelling {
  Ranks window;
  uint64_t first;
  uint64_t gap;

  uint64_t position(size_t nth) const { return first + nth * gap; }
  bool uses(uint64_t old) const { return old >= first && old <= position(window.size()) && (old - first) % gap == 0; }
};

// Makes room before `rank`. The window is empty if a position is free there. Otherwise it doubles until it reaches an
// end of the list or has enough free positions. As in a packed-memory array, a larger window must have larger gaps, so
// many insertions pass before it is relabelled again.
Relabelling plan_insertion(const CollectionView& list, size_t rank) {
  constexpr uint64_t kGapPerDoubling = kPositionGap / 32;
  const size_t size = list.size();
  uint64_t least_gap = 1;
  for (size_t reach = 0;; reach = 2 * reach + 1) {
    const Ranks window{rank - std::min(rank, reach), std::min(rank + reach, size)};
    const size_t count = window.size() + 1;
    if (window.size() == size) return {window, kMiddlePosition, kPositionGap};
    if (window.begin == 0) return {window, position_at(list, window.end) - count * kPositionGap, kPositionGap};
    const uint64_t below = position_at(list, window.begin - 1);
    if (window.end == size) return {window, below + kPositionGap, kPositionGap};
    const uint64_t gap = (position_at(list, window.end) - below) / (count + 1);
    if (gap >= least_gap) return {window, below + gap, gap};
    least_gap += kGapPerDoubling;
  }
}

void insert_at_rank(Store& store, std::string_view key, const CollectionView& list, size_t rank,
                    std::string_view element) {
  const Relabelling plan = plan_insertion(list, rank);
  std::vector<std::string> moved;
  std::vector<uint64_t> vacated;
  list.visit_ranks(plan.window.begin, plan.window.end, kLeftEnd, Viewed::kUntilWritten, [&](FieldView field) {
    moved.emplace_back(field.value);
    if (const uint64_t old = SortableBytes::decode(field.name); !plan.uses(old)) vacated.push_back(old);
    return true;
  });
  const size_t inserted = rank - plan.window.begin;
  set_element(store, key, plan.position(inserted), element);  // first, so that the list is never empty
  for (const uint64_t position : vacated) store.erase_field(key, SortableBytes(position));
  for (size_t i = 0; i < moved.size(); ++i) set_element(store, key, plan.position(i < inserted ? i : i + 1), moved[i]);
}

// LINSERT key BEFORE|AFTER pivot element
void insert_element(Args args, Store& store, std::string& out) {
  const bool after = equals_ignoring_case(args[2], "after");
  if (!after && !equals_ignoring_case(args[2], "before")) return put_error(out, kSyntaxError);
  const auto list = collection_of(store, args[1], Type::kList, out);
  if (!list || !may_grow(store, *list, out)) return;
  const size_t size = list->size();
  std::optional<size_t> pivot;
  visit_matches(*list, {0, size}, kLeftEnd, args[3], [&](size_t rank, std::string_view) {
    pivot = rank;
    return false;
  });
  if (!pivot) return put_integer(out, size == 0 ? 0 : -1);
  insert_at_rank(store, args[1], *list, after ? *pivot + 1 : *pivot, args[4]);
  store.notify(EventClass::kList, "linsert", args[1]);
  put_integer(out, static_cast<int64_t>(size + 1));
}

// LSET key index element
void replace_element(Args args, Store& store, std::string& out) {
  const auto list = collection_of(store, args[1], Type::kList, out);
  if (!list) return;
  if (list->size() == 0) return put_error(out, "ERR no such key");
  const std::optional<int64_t> index = parse_integer(args[2]);
  if (!index) return put_error(out, kNotAnInteger);
  const std::optional<FieldView> field = field_at_index(*list, *index);
  if (!field) return put_error(out, "ERR index out of range");
  if (args[3].size() > field->value.size() && !may_grow(store, *list, out)) return;
  store.set_field(args[1], Type::kList, field->name, args[3]);
  store.notify(EventClass::kList, "lset", args[1]);
  put_ok(out);
}

// LREM key count element. The count 0 removes all matches.
void remove_elements(Args args, Store& store, std::string& out) {
  const std::optional<int64_t> number = parse_integer(args[2]);
  if (!number) return put_error(out, kNotAnInteger);
  const auto list = collection_of(store, args[1], Type::kList, out);
  if (!list) return;
  const auto [end, count] = end_and_count(*number);
  std::vector<uint64_t> positions;
  visit_matches(*list, {0, list->size()}, end, args[3], [&](size_t, std::string_view name) {
    positions.push_back(SortableBytes::decode(name));
    store.meter.borrow(positions.size() * kBytesOfStep);
    return positions.size() != count;
  });
  for (const uint64_t position : positions) store.erase_field(args[1], SortableBytes(position));
  if (!positions.empty()) store.notify_removal(EventClass::kList, "lrem", args[1]);
  put_integer(out, std::ssize(positions));
}

void trim_list(Args args, Store& store, std::string& out) {
  const std::optional<IndexRange> range = IndexRange::parse(args[2], args[3]);
  if (!range) return put_error(out, kNotAnInteger);
  const auto list = collection_of(store, args[1], Type::kList, out);
  if (!list) return;
  const size_t size = list->size();
  const Ranks kept = range->ranks(size);
  erase_ranks(store, args[1], *list, {kept.end, size});
  if (kept.begin > 0) erase_ranks(store, args[1], *store.collection(args[1], Type::kList), {0, kept.begin});
  if (size > 0) store.notify_removal(EventClass::kList, "ltrim", args[1]);
  put_ok(out);
}

}  // namespace

std::span<const CommandSpec> list_commands() {
  constexpr CommandFlags kMoves = kDrains | kGrow | kReturnsValues;
  constexpr CommandFlags kWaits = kBlocking | kNoScript;
  // clang-format off
  static constexpr CommandSpec kRows[] = {
    {"blmove", 6, kMoves | kWaits, 1, 2, 1, "list", "6.2.0", "Waits for an element and moves it to another list", move_element<true>, {.needs = acl::kMovesToSecondKey}},
    {"blmpop", -5, kWrite | kBlocking | kNumKeys | kLongReply | kPops, 2, 2, 1, "list", "7.0.0", "Waits for one of several lists and pops elements from it", pop_from_lists<true>, {.max_values = counted_values<1>}},
    {"blpop", -3, kWrite | kWaits | kReturnsValues | kPops, 1, -2, 1, "list", "2.0.0", "Waits for one of several lists and pops its first element", pop_element_blocking<kLeftEnd>},
    {"brpop", -3, kWrite | kWaits | kReturnsValues | kPops, 1, -2, 1, "list", "2.0.0", "Waits for one of several lists and pops its last element", pop_element_blocking<kRightEnd>},
    {"brpoplpush", 4, kMoves | kWaits | kPops, 1, 2, 1, "list", "2.2.0", "Waits for a last element and moves it to the front of another list", move_element<true>, {.needs = acl::kMovesToSecondKey}},
    {"lindex", 3, kRead | kReturnsValues, 1, 1, 1, "list", "1.0.0", "Returns the element at an index", get_list_element},
    {"linsert", 5, kGrow, 1, 1, 1, "list", "2.2.0", "Inserts an element before or after another", insert_element, {.needs = acl::kOnlyWrites}},
    {"llen", 2, kReadFast, 1, 1, 1, "list", "1.0.0", "Counts the elements", count_fields<Type::kList>, {.needs = acl::kShowsNoValue}},
    {"lmove", 5, kMoves, 1, 2, 1, "list", "6.2.0", "Moves an element from an end of one list to an end of another", move_element<false>, {.needs = acl::kMovesToSecondKey, .find_idleness = always<Idleness::kWithoutFirstKey>}},
    {"lmpop", -4, kWrite | kNumKeys | kLongReply | kPops, 1, 1, 1, "list", "7.0.0", "Pops elements from the first list that exists", pop_from_lists<false>, {.max_values = counted_values<1>}},
    {"lpop", -2, kWriteFast | kLongReply | kPops, 1, 1, 1, "list", "1.0.0", "Removes and returns the first elements", pop_elements<kLeftEnd>, {.max_values = values_of_pop}},
    {"lpos", -3, kRead | kLongReply, 1, 1, 1, "list", "6.0.6", "Returns the indexes at which an element occurs", find_in_list},
    {"lpush", -3, kGrowFast, 1, 1, 1, "list", "1.0.0", "Adds elements at the front", push_elements<kLeftEnd, true>, {.needs = acl::kOnlyWrites}},
    {"lpushx", -3, kGrowFast, 1, 1, 1, "list", "2.2.0", "Adds elements at the front if the list exists", push_elements<kLeftEnd, false>, {.needs = acl::kOnlyWrites}},
    {"lrange", 4, kRead | kLongReply, 1, 1, 1, "list", "1.0.0", "Returns the elements between two indexes", get_list_range, {.max_values = values_of_index_range}},
    {"lrem", 4, kWrite, 1, 1, 1, "list", "1.0.0", "Removes occurrences of an element", remove_elements, {.needs = acl::kOnlyWrites}},
    {"lset", 4, kGrow, 1, 1, 1, "list", "1.0.0", "Replaces the element at an index", replace_element, {.needs = acl::kOnlyWrites}},
    {"ltrim", 4, kWrite, 1, 1, 1, "list", "1.0.0", "Keeps only the elements between two indexes", trim_list, {.needs = acl::kOnlyWrites}},
    {"rpop", -2, kWriteFast | kLongReply | kPops, 1, 1, 1, "list", "1.0.0", "Removes and returns the last elements", pop_elements<kRightEnd>, {.max_values = values_of_pop}},
    {"rpoplpush", 3, kMoves | kPops, 1, 2, 1, "list", "1.2.0", "Moves the last element to the front of another list", move_element<false>, {.needs = acl::kMovesToSecondKey, .find_idleness = always<Idleness::kWithoutFirstKey>}},
    {"rpush", -3, kGrowFast, 1, 1, 1, "list", "1.0.0", "Adds elements at the back", push_elements<kRightEnd, true>, {.needs = acl::kOnlyWrites}},
    {"rpushx", -3, kGrowFast, 1, 1, 1, "list", "2.2.0", "Adds elements at the back if the list exists", push_elements<kRightEnd, false>, {.needs = acl::kOnlyWrites}},
  };
  // clang-format on
  return kRows;
}

}  // namespace mneme::kv
