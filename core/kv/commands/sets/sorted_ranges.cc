// The commands on a range of a sorted set. Every range, whether by index, score or name, becomes a range of ranks
// first, so counts and offsets cost no more than finding the two bounds.
#include <expected>
#include <ranges>
#include <vector>

#include "core/kv/commands/rows.h"
#include "core/kv/commands/sets/members.h"

namespace mneme::kv {

using namespace protocol;

namespace {

enum class RangeBy : uint8_t { kIndex, kScore, kName };
enum class RangeBound : uint8_t { kLower, kUpper };

// Returns the number of members below a bound such as "1.5", or "(1.5", which excludes that score. Returns nullopt if
// the bound is malformed.
std::optional<size_t> rank_of_score_bound(const CollectionView& set, std::string_view text, RangeBound bound) {
  const bool excludes = text.starts_with('(');
  const std::optional<double> score = parse_loose_score(text.substr(excludes ? 1 : 0), OutOfRange::kRound);
  if (!score) return std::nullopt;
  const bool is_above_equals = excludes == (bound == RangeBound::kLower);
  return set.lower_bound({"", SortableBytes(SortableBytes::decode(encode_score(*score)) + (is_above_equals ? 1 : 0))});
}

// Like rank_of_score_bound(), for the bounds "-", "+", "[name" and "(name".
std::optional<size_t> rank_of_name_bound(const CollectionView& set, std::string_view text, RangeBound bound) {
  const size_t size = set.size();
  if (text == "-") return 0;
  if (text == "+") return size;
  if (!text.starts_with('[') && !text.starts_with('(')) return std::nullopt;
  if (size == 0) return 0;
  std::string name(text.substr(1));
  if (text.starts_with('(') == (bound == RangeBound::kLower)) name += '\0';  // the next possible name
  const std::string_view score = set.nth(0).value;
  if (score == set.nth(size - 1).value) return set.lower_bound({name, score});
  // Redis leaves the result open if scores differ, but finds the range if the names ascend with them.
  const auto ranks = std::views::iota(size_t{0}, size);
  const auto found = std::ranges::partition_point(ranks, [&](size_t rank) { return set.nth(rank).name < name; });
  return found == ranks.end() ? size : *found;
}

struct SortedRange {
  CollectionView set;
  Ranks ranks;
};

// The words `key from to [option...]` of a command. ZRANGE leaves `by` and `direction` to its options.
struct RangeQuery {
  std::optional<RangeBy> by;
  std::optional<Direction> direction;
  bool may_return_scores = true;
  bool with_scores = false;
  // The arguments of LIMIT. A negative number counts as a huge one: such an offset skips all members, and such a count
  // takes all.
  size_t offset = 0;
  size_t count = SIZE_MAX;

  // Returns an error message if the options are invalid.
  std::optional<std::string_view> parse_options(Args options) {
    for (size_t at = 0; at < options.size(); ++at) {
      const auto is = [&](std::string_view name) { return equals_ignoring_case(options[at], name); };
      if (may_return_scores && is("withscores")) {
        with_scores = true;
      } else if (is("limit") && at + 2 < options.size()) {
        const std::optional<int64_t> skipped = parse_integer(options[at + 1]), taken = parse_integer(options[at + 2]);
        if (!skipped || !taken) return kNotAnInteger;
        offset = static_cast<size_t>(*skipped);
        count = static_cast<size_t>(*taken);
        at += 2;
      } else if (!direction && is("rev")) {
        direction = Direction::kBackward;
      } else if (!by && (is("byscore") || is("bylex"))) {
        by = is("byscore") ? RangeBy::kScore : RangeBy::kName;
      } else {
        return kSyntaxError;
      }
    }
    by = by.value_or(RangeBy::kIndex);
    direction = direction.value_or(Direction::kForward);
    if (by == RangeBy::kIndex && count != SIZE_MAX)
      return "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX";
    if (by == RangeBy::kName && with_scores)
      return "ERR syntax error, WITHSCORES not supported in combination with BYLEX";
    return std::nullopt;
  }

  std::expected<Ranks, std::string_view> ranks_in(const CollectionView& set, std::string_view from,
                                                  std::string_view to) const {
    if (by == RangeBy::kIndex) {
      const std::optional<IndexRange> range = IndexRange::parse(from, to);
      if (!range) return std::unexpected(kNotAnInteger);
      return range->ranks(set.size(), *direction);
    }
    if (direction == Direction::kBackward) std::swap(from, to);
    const auto rank_of = by == RangeBy::kScore ? rank_of_score_bound : rank_of_name_bound;
    const std::optional<size_t> begin = rank_of(set, from, RangeBound::kLower),
                                end = rank_of(set, to, RangeBound::kUpper);
    if (begin && end) return Ranks{*begin, std::max(*begin, *end)}.part(*direction, offset, count);
    return std::unexpected(by == RangeBy::kScore ? "ERR min or max is not a float"
                                                 : "ERR min or max not valid string range item");
  }

  // `source` is a Store or a Reading. A malformed range is reported before a wrong type.
  template <class Source>
  std::expected<SortedRange, std::string_view> select(Args words, Source& source) {
    if (const auto wrong = parse_options(words.subspan(3))) return std::unexpected(*wrong);
    const std::optional<CollectionView> set = source.collection(words[0], Type::kSortedSet);
    const auto ranks = ranks_in(set.value_or(CollectionView(Type::kSortedSet, {})), words[1], words[2]);
    if (!ranks || !set) return std::unexpected(ranks ? kWrongType : ranks.error());
    return SortedRange{*set, *ranks};
  }
};

// `fixed` initialises the first members of RangeQuery with the options that the command's name implies.
template <auto... fixed>
void get_sorted_range(Args args, Reading& reading, std::string& out) {
  RangeQuery query{fixed...};
  const auto range = query.select(args.subspan(1), reading);
  if (!range) return put_error(out, range.error());
  const ReplyBound bound(reading, out);
  (query.with_scores ? put_pairs : put_array)(out, range->ranks.size());
  put_ranks(out, bound, range->set, range->ranks, *query.direction,
            query.with_scores ? score_form(reading.store).put_name_and_score : put_field_name);
}

template <auto... fixed>
size_t values_of_sorted_range(Args args) {
  RangeQuery query{fixed...};
  if (query.parse_options(args.subspan(4))) return 0;
  return query.by == RangeBy::kIndex ? values_of_index_range(args) : query.count;
}

template <RangeBy by>
void count_sorted_range(Args args, Reading& reading, std::string& out) {
  const auto range = RangeQuery{by}.select(args.subspan(1), reading);
  if (range)
    put_integer(out, static_cast<int64_t>(range->ranks.size()));
  else
    put_error(out, range.error());
}

template <RangeBy by>
void erase_sorted_range(Args args, Store& store, std::string& out) {
  const auto range = RangeQuery{by}.select(args.subspan(1), store);
  if (!range) return put_error(out, range.error());
  erase_ranks(store, args[1], range->set, range->ranks);
  constexpr std::string_view kEvents[] = {"zremrangebyrank", "zremrangebyscore", "zremrangebylex"};
  if (range->ranks.size() > 0) store.notify_removal(EventClass::kSortedSet, kEvents[static_cast<size_t>(by)], args[1]);
  put_integer(out, static_cast<int64_t>(range->ranks.size()));
}

void store_sorted_range(Args args, Store& store, std::string& out) {
  const auto range = RangeQuery{.may_return_scores = false}.select(args.subspan(2), store);
  if (!range) return put_error(out, range.error());
  std::vector<ScoredMember> members;
  members.reserve(range->ranks.size());
  range->set.visit_ranks(range->ranks.begin, range->ranks.end, Direction::kForward, Viewed::kUntilWritten,
                         [&](FieldView field) {
                           members.push_back({field.name, decode_score(field.value)});
                           return true;
                         });
  store_members(store, args[1], Type::kSortedSet, members, "zrangestore", out);
}

}  // namespace

std::span<const CommandSpec> sorted_range_commands() {
  using enum Direction;
  using enum RangeBy;
  constexpr CommandFlags kLists = kRead | kLongReply;
  // clang-format off
  static constexpr CommandSpec kRows[] = {
    {"zcount", 4, kReadFast, 1, 1, 1, "sorted-set", "2.0.0", "Counts the members between two scores", count_sorted_range<kScore>},
    {"zlexcount", 4, kReadFast, 1, 1, 1, "sorted-set", "2.8.9", "Counts the members between two names", count_sorted_range<kName>},
    {"zrange", -4, kLists, 1, 1, 1, "sorted-set", "1.2.0", "Returns the members between two indexes, scores or names", get_sorted_range<>, {.max_values = values_of_sorted_range<>}},
    {"zrangebylex", -4, kLists, 1, 1, 1, "sorted-set", "2.8.9", "Returns the members between two names", get_sorted_range<kName, kForward>, {.max_values = values_of_sorted_range<kName>}},
    {"zrangebyscore", -4, kLists, 1, 1, 1, "sorted-set", "1.0.5", "Returns the members between two scores", get_sorted_range<kScore, kForward>, {.max_values = values_of_sorted_range<kScore>}},
    {"zrangestore", -5, kGrow, 1, 2, 1, "sorted-set", "6.2.0", "Stores the members between two indexes, scores or names", store_sorted_range, {.needs = acl::kStoresInFirstKey}},
    {"zremrangebylex", 4, kWrite, 1, 1, 1, "sorted-set", "2.8.9", "Removes the members between two names", erase_sorted_range<kName>, {.needs = acl::kOnlyWrites}},
    {"zremrangebyrank", 4, kWrite, 1, 1, 1, "sorted-set", "2.0.0", "Removes the members between two indexes", erase_sorted_range<kIndex>, {.needs = acl::kOnlyWrites}},
    {"zremrangebyscore", 4, kWrite, 1, 1, 1, "sorted-set", "1.2.0", "Removes the members between two scores", erase_sorted_range<kScore>, {.needs = acl::kOnlyWrites}},
    {"zrevrange", -4, kLists, 1, 1, 1, "sorted-set", "1.2.0", "Returns the members between two indexes, highest first", get_sorted_range<kIndex, kBackward>, {.max_values = values_of_index_range}},
    {"zrevrangebylex", -4, kLists, 1, 1, 1, "sorted-set", "2.8.9", "Returns the members between two names, highest first", get_sorted_range<kName, kBackward>, {.max_values = values_of_sorted_range<kName>}},
    {"zrevrangebyscore", -4, kLists, 1, 1, 1, "sorted-set", "2.2.0", "Returns the members between two scores, highest first", get_sorted_range<kScore, kBackward>, {.max_values = values_of_sorted_range<kScore>}},
  };
  // clang-format on
  return kRows;
}

}  // namespace mneme::kv
