#include "core/kv/commands/ranks.h"

#include "core/kv/commands/blocking.h"

namespace mneme::kv {

using namespace protocol;

std::optional<IndexRange> IndexRange::parse(std::string_view start, std::string_view stop) {
  const std::optional<int64_t> first = parse_integer(start), last = parse_integer(stop);
  if (!first || !last) return std::nullopt;
  return IndexRange{*first, *last};
}

Ranks IndexRange::ranks(size_t size, Direction direction) const {
  const auto length = static_cast<int64_t>(size);
  const int64_t first = start < 0 ? std::max<int64_t>(start + length, 0) : start;
  const int64_t last = stop < 0 ? stop + length : stop;
  if (first > last) return {};
  return Ranks{0, size}.part(direction, static_cast<size_t>(first), static_cast<size_t>(last - first) + 1);
}

std::optional<size_t> parse_size_from(int64_t least, std::string_view text) {
  const std::optional<int64_t> number = parse_integer(text);
  if (!number || *number < least) return std::nullopt;
  return static_cast<size_t>(*number);
}

size_t values_of_pop(Args args) { return args.size() > 2 ? parse_size_from(0, args[2]).value_or(SIZE_MAX) : 1; }

size_t values_of_index_range(Args args) {
  const std::optional<IndexRange> range = IndexRange::parse(args[2], args[3]);
  if (!range || (range->start < 0) != (range->stop < 0)) return SIZE_MAX;
  return range->ranks(INT64_MAX).size();
}

bool put_ranks(std::string& out, ReplyBound bound, const CollectionView& view, Ranks ranks, Direction direction,
               PutField put) {
  const auto visitor = [&](FieldView field) {
    put(out, field);
    return bound.holds(out);
  };
  view.visit_ranks(ranks.begin, ranks.end, direction, Viewed::kInPassing, std::cref(visitor));
  return !too_long(out, bound);
}

void erase_ranks(Store& store, std::string_view key, CollectionView view, Ranks ranks) {
  if (ranks.size() == 0) return;
  if (ranks.size() > 1 && ranks.size() == view.size()) {
    store.erase(key);
    return;
  }
  if (store.erase_ranks(key, ranks.begin, ranks.end)) return;
  while (store.erase_field(key, view.nth(ranks.end - 1).name)) {
    if (--ranks.end == ranks.begin) return;
    view = *store.collection(key, view.type());
  }
}

void notify_pop(Store& store, std::string_view key, Type type, Direction direction) {
  const bool first = direction == Direction::kForward;
  if (type == Type::kList) return store.notify_removal(EventClass::kList, first ? "lpop" : "rpop", key);
  if (type == Type::kSet) return store.notify_removal(EventClass::kSet, "spop", key);
  store.notify_removal(EventClass::kSortedSet, first ? "zpopmin" : "zpopmax", key);
}

void pop_ranks(Store& store, std::string_view key, const CollectionView& view, Direction direction, size_t count,
               PopForm form, std::string& out) {
  const Ranks ranks = Ranks{0, view.size()}.part(direction, 0, count);
  const ReplyBound bound(store, out);
  form.put_header(out, key, ranks.size());
  if (!put_ranks(out, bound, view, ranks, direction, form.put_field) || ranks.size() == 0) return;
  const Type type = view.type();
  erase_ranks(store, key, view, ranks);
  notify_pop(store, key, type, direction);
}

void pop_first_key(Store& store, Args keys, Type type, Direction direction, size_t count, PopForm form,
                   std::string& out) {
  for (const std::string_view key : keys) {
    const auto view = collection_of(store, key, type, out);
    if (!view) return;
    if (view->size() > 0) return pop_ranks(store, key, *view, direction, count, form, out);
  }
  put_null_array(out);
}

std::optional<Direction> parse_end(Type type, std::string_view word) {
  if (equals_ignoring_case(word, type == Type::kList ? "left" : "min")) return Direction::kForward;
  if (equals_ignoring_case(word, type == Type::kList ? "right" : "max")) return Direction::kBackward;
  return std::nullopt;
}

bool is_timeout(std::string_view text, std::string& out) {
  const auto timeout = parse_timeout(text);
  if (!timeout) put_error(out, timeout.error());
  return timeout.has_value();
}

void pop_counted_keys(Args args, Store& store, std::string& out, Type type, bool has_timeout, PutField put) {
  const size_t number_at = has_timeout ? 2 : 1;
  const std::optional<size_t> keys = parse_size_from(1, args[number_at]);
  if (!keys) return put_error(out, kNoKeysCounted);
  const Args rest = args.subspan(number_at + 1);
  const std::optional<Direction> direction = *keys < rest.size() ? parse_end(type, rest[*keys]) : std::nullopt;
  if (!direction) return put_error(out, kSyntaxError);
  const Args options = rest.subspan(*keys + 1);
  const bool has_count = options.size() >= 2 && equals_ignoring_case(options[0], "count");
  const std::optional<size_t> count = has_count ? parse_size_from(1, options[1]) : 1;
  if (!count) return put_error(out, "ERR count should be greater than 0");
  if (options.size() != (has_count ? 2 : 0)) return put_error(out, kSyntaxError);
  if (has_timeout && !is_timeout(args[1], out)) return;
  const auto header = [](std::string& reply, std::string_view key, size_t popped) {
    put_array(reply, 2);
    put_bulk(reply, key);
    put_array(reply, popped);
  };
  pop_first_key(store, rest.first(*keys), type, *direction, *count, {header, put}, out);
}

}  // namespace mneme::kv
