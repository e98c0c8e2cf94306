// SORT and SORT_RO. The options BY and GET compute the names of keys, which must be in the same shard.
#include <algorithm>
#include <bit>
#include <deque>

#include "core/kv/commands/lists.h"
#include "core/kv/commands/ranks.h"
#include "core/kv/commands/replying.h"
#include "core/kv/commands/rows.h"
#include "core/kv/commands/score.h"
#include "core/kv/commands/sort_in_steps.h"
#include "core/kv/costs/work.h"

namespace mneme::kv::sorting {

using namespace protocol;

namespace {

using Found = std::optional<std::string_view>;

struct SortOptions {
  bool descending = false;
  bool as_text = false;
  bool keeps_order = false;  // True if a pattern of BY has no star, so nothing is sorted.
  size_t offset = 0;
  size_t count = SIZE_MAX;  // a negative argument becomes a count that no collection has
  std::string_view by = "#";
  std::vector<std::string_view> gets;
  Args destination;  // one key or none
};

Result<SortOptions> parse_sort_options(Args args, bool may_store) {
  SortOptions options;
  for (size_t at = 2; at < args.size(); ++at) {
    if (has_option(args, at, "asc") || has_option(args, at, "desc")) {
      options.descending = has_option(args, at, "desc");
    } else if (has_option(args, at, "alpha")) {
      options.as_text = true;
    } else if (has_option(args, at, "limit", 2)) {
      options.offset = std::max<int64_t>(TRY(checked_integer(args[++at])), 0);
      options.count = TRY(checked_integer(args[++at]));
    } else if (has_option(args, at, "by", 1)) {
      options.by = args[++at];
      options.keeps_order |= !options.by.contains('*');
    } else if (has_option(args, at, "get", 1)) {
      options.gets.push_back(args[++at]);
    } else if (may_store && has_option(args, at, "store", 1)) {
      options.destination = args.subspan(++at, 1);
    } else {
      return rejected(kSyntaxError);
    }
  }
  if (options.gets.empty()) options.gets.emplace_back("#");
  return options;
}

KeyRanges keys_of_sort(Args args) {
  const Result<SortOptions> options = parse_sort_options(args, true);
  return {args.subspan(1, 1), options ? options->destination : Args()};
}

class Sorter {
 public:
  Sorter(Reading& reading, SortOptions options)
      : reading_(reading), options_(std::move(options)), work_(reading.store) {}

  // For each selected element, what each pattern of GET finds. Valid until the next write.
  Result<std::deque<Found>> run(std::string_view key) {
    const Type type = type_of(reading_.head(key).value_or(Head{Kind::kPackedList}).kind);
    if (type != Type::kList && type != Type::kSet && type != Type::kSortedSet) return rejected(kWrongType);
    if (type == Type::kSet && options_.keeps_order) {
      // A set has no order to keep. Redis sorts it as text wherever the result must be repeatable.
      options_.keeps_order = false;
      options_.as_text = true;
      options_.by = "#";
    }
    const std::vector<Item> items = TRY(select(*reading_.collection(key, type), type));
    std::deque<Found> results;
    for (const Item& item : items) {
      for (const std::string_view& pattern : options_.gets) {
        if (&pattern - options_.gets.data() < kMaxExpectedPatterns) expect_keys(pattern, items, item);
        results.push_back(TRY(look_up(pattern, item.element)));
        TRY(count_result(results.back().value_or("").size()));
      }
    }
    return results;
  }
  size_t result_bytes() const { return result_bytes_; }  // An upper bound on the bytes of the results in a reply.

 private:
  struct Item {
    std::string_view element;
    // Items are sorted by these two:
    double number = 0;
    Found text;
  };

  // The elements within LIMIT, in their final order.
  Result<std::vector<Item>> select(const CollectionView& source, Type type) {
    const size_t size = source.size();
    const Direction direction =
        options_.keeps_order && options_.descending ? Direction::kBackward : Direction::kForward;
    const Ranks wanted = Ranks{0, size}.part(direction, options_.offset, options_.count);
    reading_.store.meter.borrow((options_.keeps_order ? wanted.size() : size) * kBytesOfMember);
    // Lookups are charged in advance, so a command with too many fails before it has loaded any of their keys.
    const auto has_key = [](std::string_view pattern) { return pattern.contains('*'); };
    const auto gets = static_cast<size_t>(std::ranges::count_if(options_.gets, has_key));
    const size_t weights = !options_.keeps_order && has_key(options_.by) ? size : 0;
    reading_.store.meter.charge(kWorkOfComputedKey * (weights + gets * wanted.size()));
    reading_.store.meter.check();
    reading_.store.meter.expect(options_.keeps_order ? 0 : work_of_merging(size) * std::bit_width(size / 16));
    std::vector<Item> items;
    items.reserve(options_.keeps_order ? wanted.size() : size);
    const auto collect = [&](FieldView field) {
      items.push_back({type == Type::kList ? field.value : field.name});
      return true;
    };
    if (options_.keeps_order) {
      source.visit_ranks(wanted.begin, wanted.end, direction, Viewed::kUntilWritten, collect);
      return items;
    }
    source.visit_ranks(0, size, Direction::kForward, Viewed::kUntilWritten, collect);
    for (Item& item : items) {
      expect_keys(options_.by, items, item);
      TRY(weigh(item));
    }
    TRY(work_.spend(kPriceOfComparison * size * std::bit_width(size)));
    sort_in_steps(items, reading_.store.meter, [&](const Item& a, const Item& b) {
      const auto order = std::tie(a.number, a.text) <=> std::tie(b.number, b.text);
      return options_.descending ? order > 0 : order < 0;
    });
    items.erase(items.begin(), items.begin() + static_cast<ptrdiff_t>(wanted.begin));
    items.resize(wanted.size());
    return items;
  }

  // Options can multiply the elements, so the reply or the stored list is bounded before any of it is made.
  Result<void> count_result(size_t bytes) {
    constexpr size_t kOverhead = 32;  // about what an element takes beyond its bytes
    if (options_.destination.empty()) {
      if (result_bytes_ + bytes > reading_.store.max_reply_bytes()) return rejected(kReplyTooLong);
    } else {
      CollectionView list(Type::kList, {});
      list.bytes = result_bytes_;
      if (std::string reply; !may_grow(reading_.store, list, reply)) return rejected_as(reply);
    }
    result_bytes_ += kOverhead + bytes;
    if (options_.destination.empty()) reading_.store.meter.report_reply(result_bytes_);
    return work_.spend(options_.destination.empty() ? kWorkOfVisit : work_of_keeping(bytes));
  }

  Result<void> weigh(Item& item) {
    reading_.store.meter.spend_unpriced(kWorkOfMember + (options_.as_text ? 0 : item.element.size()));
    reading_.store.meter.check();
    const Found weight = TRY(look_up(options_.by, item.element));
    reading_.store.meter.spend_unpriced(weight.value_or("").size());
    item.text = options_.as_text ? weight : item.element;
    if (options_.as_text || !weight) return {};
    const std::optional<double> number = parse_loose_score(*weight, OutOfRange::kRefuse);
    if (!number) return rejected("ERR One or more scores can't be converted into double");
    item.number = *number;
    return {};
  }

  // Sets key_, and returns the name of the hash field, or "" if the pattern names a string.
  std::string_view make_key(std::string_view pattern, size_t star, std::string_view element) {
    const size_t arrow = pattern.find("->", star);
    const bool has_field = arrow != std::string_view::npos && arrow + 2 < pattern.size();
    const std::string_view name = has_field ? pattern.substr(0, arrow) : pattern;
    // A key that is too long stays so, but is not copied whole.
    key_.clear();
    for (const std::string_view part : {name.substr(0, star), element, name.substr(star + 1)})
      key_ += part.substr(0, limits::kMaxKeyBytes + 1);
    return has_field ? pattern.substr(arrow + 2) : "";
  }

  // At every look_ahead_keys-th item, tells the store which keys the next items will need (Store::expect).
  void expect_keys(std::string_view pattern, std::span<const Item> items, const Item& item) {
    const size_t step = reading_.store.tuning->look_ahead_keys;
    const auto first = static_cast<size_t>(&item - items.data());
    if (first % step != 0 || pattern.size() > kShortBytes || !pattern.contains('*')) return;
    reading_.store.expect(std::min(step, items.size() - first), [&](size_t i) -> std::string_view {
      make_key(pattern, pattern.find('*'), items[first + i].element);
      return key_;
    });
  }

  // For the element "7", the pattern "#" is "7", "w*" is the string w7, and "w*->f" is the field f of the hash w7.
  Result<Found> look_up(std::string_view pattern, std::string_view element) {
    if (pattern == "#") return element;
    TRY(work_.spend(kWorkOfVisit + pattern.size() + element.size()));
    const size_t star = pattern.find('*');
    if (star == std::string_view::npos) return std::nullopt;
    const std::string_view field = make_key(pattern, star, element);
    if (key_.size() > limits::kMaxKeyBytes) return std::nullopt;
    if (!reading_.store.serves(key_)) return rejected(error_message_of(reading_.store.refusal = {Refusal::kCrossSlot}));
    reading_.store.meter.spend_aside(kWorkOfComputedKey);                      // charged by select()
    if (Lane* lane = reading_.store.meter.lane()) lane->throw_if_cancelled();  // A cancelled read's arguments are gone.
    reading_.next_key();
    if (!field.empty()) return reading_.collection(key_, Type::kHash).value_or(CollectionView()).find(field);
    const std::optional<Value> value = reading_.find(key_);
    return value && is_string(value->kind) ? Found(value->bytes) : std::nullopt;
  }

  static constexpr uint64_t kPriceOfComparison = 8;
  // Keys are announced for only this many GET patterns, because their values are in memory before they are charged.
  static constexpr ptrdiff_t kMaxExpectedPatterns = 2;

  Reading& reading_;
  SortOptions options_;
  WorkLimit work_;
  size_t result_bytes_ = 0;
  std::string key_;  // kept to avoid allocations
};

Result<void> sort_and_reply(Args args, Reading& reading, std::string& out) {
  Sorter sorter(reading, TRY(parse_sort_options(args, false)));
  const std::deque<Found> results = TRY(sorter.run(args[1]));
  put_array(out, results.size());
  out.reserve(out.size() + sorter.result_bytes());
  for (const Found& found : results) {
    if (found)
      put_bulk(out, *found);
    else
      put_null(out);
  }
  return {};
}

Result<void> sort_or_store(Args args, Store& store, std::string& out) {
  Reading reading{store, store.log_time_ms()};
  const SortOptions options = TRY(parse_sort_options(args, true));
  if (options.destination.empty()) return sort_and_reply(args, reading, out);
  const std::deque<Found> results = TRY(Sorter(reading, options).run(args[1]));
  std::vector<std::string> elements;  // copies, because the destination may be among the keys that were read
  elements.reserve(results.size());
  for (const Found& found : results) elements.emplace_back(found.value_or(""));
  const std::string_view key = options.destination[0];
  const bool existed = store.erase(key);
  SortableBytes position(0);
  store.fill(key, Type::kList, elements.size(), [&](size_t i) {
    return FieldView{position = SortableBytes(kMiddlePosition + i * kPositionGap), elements[i]};
  });
  store.notify_stored(EventClass::kList, "sortstore", key, existed);
  put_number(out, elements.size());
  return {};
}

std::string_view lookup_of_sort(Args args) {
  for (size_t at = 2; at + 1 < args.size(); ++at) {
    if (equals_ignoring_case(args[at], "get")) return "GET";
    const bool is_by = equals_ignoring_case(args[at], "by");
    if (is_by && args[at + 1].contains('*')) return "BY";
    if (is_by || equals_ignoring_case(args[at], "store")) ++at;
  }
  return {};
}

// clang-format off
constexpr CommandSpec kRows[] = {
  {"sort", -2, kGrow | kDangerous | kLongReply, 1, 1, 1, "generic", "1.0.0", "Sorts a list, set or sorted set, and returns or stores the result", replying<sort_or_store>, {.find_keys = keys_of_sort, .needs = acl::kCopiesToSecondKey, .find_lookup = lookup_of_sort, .subject = acl::categories({"set", "sortedset", "list"})}},
  {"sort_ro", -2, kRead | kDangerous | kLongReply, 1, 1, 1, "generic", "7.0.0", "Returns the sorted elements of a list, set or sorted set", replying<sort_and_reply>, {.find_lookup = lookup_of_sort, .subject = acl::categories({"set", "sortedset", "list"})}},
};
// clang-format on

}  // namespace

}  // namespace mneme::kv::sorting

std::span<const mneme::kv::CommandSpec> mneme::kv::sort_commands() { return sorting::kRows; }
