// Evaluates paths.
#include <map>

#include "core/kv/costs/work.h"
#include "core/kv/json/matcher.h"
#include "core/kv/json/path.h"
#include "core/kv/old/old_patterns.h"
#include "core/store/limits.h"

namespace mneme::kv::json {

namespace {

using Operation = Expression::Operation;

class Selection {
 public:
  Selection(const Document& document, const Rules& rules, Text root)
      : document_(document), meter_(document.meter()), charges_(document.charges()), rules_(rules), root_(root) {}

  Matches run(std::span<const Segment> segments, Text from) {
    Matches matches{{from}};
    for (const Segment& segment : segments) {
      if (segment.descends) {
        Matches containers;
        for (const Match& match : matches) add_containers(match, containers);
        matches = std::move(containers);
      }
      Matches children;
      for (const Match& parent : matches)
        for (const Selector& selector : segment.selectors) apply(selector, parent, children);
      matches = std::move(children);
    }
    return matches;
  }

 private:
  Match inside(const Match& parent, const Child& child) {
    Match match{child.value, parent.location};
    match.location.push_back(static_cast<char32_t>(child.ordinal));
    return match;
  }
  void add(Match match, Matches& matches) {
    const size_t bytes = 2 * (sizeof(Match) + sizeof(uint32_t) * match.location.size());
    // The matches of a filter's queries are soon gone.
    if (query_memory_ != nullptr) {
      meter_.borrow(bytes * matches.size());
      query_memory_->add(bytes);
    } else {
      meter_.reserve(bytes);
    }
    meter_.spend(kWorkOfVisit);
    matches.push_back(std::move(match));
  }

  void add_containers(const Match& match, Matches& containers) {
    if (!is_container(match.value) || match.location.size() > limits::kMaxDocumentDepth) return;
    add(match, containers);
    document_.for_each(match.value, [&](const Child& child) {
      if (is_container(child.value)) add_containers(inside(match, child), containers);
    });
  }

  void apply(const Selector& selector, const Match& parent, Matches& matches) {
    using enum Selector::Sort;
    meter_.spend(kWorkOfJsonMember);
    meter_.check();
    std::optional<Child> found;
    if (selector.sort == kName) {
      found = document_.member(parent.value, selector.name);
    } else if (selector.sort == kWildcard || selector.sort == kFilter) {
      document_.for_each(parent.value, [&](const Child& child) {
        if (selector.sort == kWildcard || holds(selector.filter[0], child.value)) add(inside(parent, child), matches);
      });
    } else if (form_of(parent.value) != Form::kArray) {
      return;
    } else if (selector.sort == kSlice) {
      apply_slice(selector, parent, matches);
    } else {
      int64_t index = selector.start.value_or(0);
      if (index < 0) index += static_cast<int64_t>(document_.size(parent.value));
      if (rules_.redis_8_paths) index = std::max<int64_t>(index, 0);
      if (index >= 0) found = document_.child(parent.value, static_cast<size_t>(index));
    }
    if (found) add(inside(parent, *found), matches);
  }

  void apply_slice(const Selector& slice, const Match& array, Matches& matches) {
    const auto size = static_cast<int64_t>(document_.size(array.value));
    const int64_t lowest = slice.step > 0 ? 0 : -1;
    const auto bound = [&](std::optional<int64_t> given, int64_t otherwise) {
      return given ? std::clamp(*given < 0 ? *given + size : *given, lowest, size + lowest) : otherwise;
    };
    const int64_t start = bound(slice.start, slice.step > 0 ? 0 : size - 1);
    const int64_t end = bound(slice.end, slice.step > 0 ? size : -1);
    const int64_t span = slice.step > 0 ? end - start : start - end;
    if (slice.step == 0 || span <= 0) return;
    const int64_t distance = std::abs(slice.step);
    const int64_t width = (span - 1) / distance * distance;
    const auto first = static_cast<size_t>(slice.step > 0 ? start : start - width);
    const auto before = std::ssize(matches);
    document_.visit(array.value, first, [&](const Child& child) {
      add(inside(array, child), matches);
      return std::cmp_less(child.ordinal - first, width) ? child.ordinal + static_cast<size_t>(distance)
                                                         : Document::kNoMore;
    });
    if (slice.step < 0) std::reverse(matches.begin() + before, matches.end());
  }

  // The values of one term of a filter.
  struct Values {
    explicit Values(Charges& charges) : memory(charges) {}

    size_t count = 0;                             // The number of a query's matches.
    boost::container::small_vector<Text, 1> all;  // Stays empty for several matches, unless `wants_all` is set.
    std::string computed;
    Temporary memory;
  };

  void find(const Expression& query, Text from, bool wants_all, Values& found) {
    Temporary memory(charges_);
    Temporary* const outer = std::exchange(query_memory_, &memory);
    const Matches matches = run(query.segments, from);
    query_memory_ = outer;
    found.count = matches.size();
    if (matches.size() > 1 && !wants_all) return;
    if (matches.size() > 1) found.memory.add(sizeof(Text) * matches.size());
    found.all.reserve(matches.size());
    for (const Match& match : matches) found.all.push_back(match.value);
  }

  // Evaluates a relative query into `own`. A query from the root finds the same values for each element that its filter
  // tests, so its result is cached.
  const Values& query(const Expression& query, Text current, bool wants_all, Values& own) {
    if (query.is_relative) {
      find(query, current, wants_all, own);
      return own;
    }
    const auto [known, is_new] = from_root_.try_emplace(&query, charges_);
    if (is_new) find(query, root_, wants_all, known->second);
    return known->second;
  }

  bool holds(const Expression& test, Text current) {
    meter_.spend(kWorkOfVisit);
    charges_.spend(0);  // Checks the meter, which a long chain of literals would otherwise never do.
    const auto holds_here = [&](const Expression& operand) { return holds(operand, current); };
    if (test.operation == Operation::kOr) return std::ranges::any_of(test.operands, holds_here);
    if (test.operation == Operation::kAnd) return std::ranges::all_of(test.operands, holds_here);
    if (test.operation == Operation::kNot) return !holds(test.operands[0], current);
    Values own_left(charges_);
    if (test.operation == Operation::kQuery) return query(test, current, /*wants_all=*/false, own_left).count > 0;
    Values own_right(charges_);
    const bool wants_all = rules_.redis_8_paths && test.compares_all_values();
    const std::span<const Text> left = values_of(test.operands[0], current, wants_all, own_left);
    const std::span<const Text> right = values_of(test.operands[1], current, wants_all, own_right);
    for (const Text a : right.empty() ? right : left) {
      for (const Text b : right) {
        if (a.empty() || b.empty()) continue;
        meter_.spend(a.size() + b.size());
        if (left.size() > 1 || right.size() > 1) charges_.spend(kWorkOfVisit);
        if (holds_for(test, a, b)) return true;
      }
    }
    return false;
  }

  std::span<const Text> values_of(const Expression& term, Text current, bool wants_all, Values& own) {
    const auto only = [&](Text value) {
      own.all.assign(1, value);
      return std::span<const Text>(own.all.data(), 1);
    };
    const auto number = [&](size_t value) { return only(own.computed = std::to_string(value)); };
    if (term.operation == Operation::kLiteral) return only(term.literal);
    if (term.operation == Operation::kLength) {
      const std::span<const Text> values = values_of(term.operands[0], current, /*wants_all=*/false, own);
      const Text value = values.empty() ? Text() : values[0];
      if (is_container(value)) return number(document_.size(value));
      if (form_of(value) != Form::kString) return {};
      meter_.spend(value.size());
      const auto begins_character = [](char c) { return (c & 0xc0) != 0x80; };
      return number(static_cast<size_t>(std::ranges::count_if(Unquoted(value, charges_).view(), begins_character)));
    }
    const bool is_query = term.operation == Operation::kQuery;
    const Values& found = query(is_query ? term : term.operands[0], current, wants_all && is_query, own);
    if (term.operation == Operation::kCount) return number(found.count);
    return {found.all.data(), found.all.size()};
  }

  bool holds_for(const Expression& test, Text a, Text b) {
    if (test.operation >= Operation::kFind) return matches_pattern(a, b, test.operation == Operation::kMatch);
    const auto is_literal = [](const Expression& term) { return term.operation == Operation::kLiteral; };
    if (test.operation == Operation::kEqual) {
      // Redis rounds large integers only to compare them with a literal.
      if (rules_.redis_8_paths && form_of(a) == Form::kNumber && std::ranges::any_of(test.operands, is_literal))
        return std::is_eq(order_of(a, b));
      return document_.equal(a, b);
    }
    const std::partial_ordering order = order_of(a, b);
    if (test.operation == Operation::kLess || std::is_lt(order)) return std::is_lt(order);
    return rules_.redis_8_paths ? std::is_eq(order) : document_.equal(a, b);
  }

  std::partial_ordering order_of(Text a, Text b) {
    const Form form = form_of(a);
    if (form != form_of(b) || is_container(a)) return std::partial_ordering::unordered;
    if (form == Form::kString) return Unquoted(a, charges_).view() <=> Unquoted(b, charges_).view();
    if (form != Form::kNumber) return rules_.redis_8_paths ? a <=> b : std::partial_ordering::unordered;
    const Number first = Number::of(a);
    const Number second = Number::of(b);
    const bool is_rounded = rules_.redis_8_paths && (first.integer > INT64_MAX || second.integer > INT64_MAX);
    return is_rounded ? first.real <=> second.real : first <=> second;
  }

  bool matches_pattern(Text string, Text pattern, bool is_whole) {
    if (form_of(string) != Form::kString || form_of(pattern) != Form::kString) return false;
    if (!rules_.portable_patterns) return old_patterns_.matches(string, pattern, is_whole, meter_);
    Matcher* const matcher = matcher_for(pattern, is_whole);
    if (matcher == nullptr) return false;
    matcher_bytes_ -= matcher->bytes();
    const Result<bool> verdict = matcher->matches(Unquoted(string, charges_).view());
    matcher_bytes_ += matcher->bytes();
    if (!verdict) throw UnsupportedSelection{{}, verdict.error()};
    return *verdict;
  }

  // Returns null if the pattern is invalid, so that it matches nothing.
  Matcher* matcher_for(Text pattern, bool is_whole) {
    constexpr uint64_t kMaxMatcherBytes = 4 * limits::kMiB;
    if (matcher_bytes_ > kMaxMatcherBytes) {
      matchers_.clear();
      matcher_bytes_ = 0;
    }
    if (const auto known = matchers_.find({pattern, is_whole}); known != matchers_.end()) return &known->second;
    const Unquoted text(pattern, charges_);
    const size_t parsed_bytes = std::min(text.view().size(), limits::kMaxPathBytes);
    Temporary memory(charges_);
    memory.add(kBytesOfPathByte * parsed_bytes);
    charges_.spend(kWorkOfMember + 4 * kWorkOfPathByte * parsed_bytes);
    Result<Pattern> parsed = parse_pattern(text.view());
    if (!parsed && parsed.error().code == ErrorCode::kInvalid) return nullptr;
    if (!parsed) throw UnsupportedSelection{{}, parsed.error()};
    Matcher& matcher = matchers_.try_emplace({pattern, is_whole}, std::move(*parsed), is_whole, charges_).first->second;
    matcher_bytes_ += matcher.bytes();
    return &matcher;
  }

  const Document& document_;
  Meter& meter_;
  Charges& charges_;
  const Rules& rules_;
  const Text root_;
  // The memory of the innermost running query of a filter, or null if none is running.
  Temporary* query_memory_ = nullptr;
  std::map<const Expression*, Values> from_root_;  // Keyed by address, so it must never be iterated.
  std::map<std::pair<Text, bool>, Matcher> matchers_;
  uint64_t matcher_bytes_ = 0;
  OldPatterns old_patterns_;
};

}  // namespace

Matches select(std::span<const Segment> segments, const Rules& rules, const Document& document, Text root) {
  return Selection(document, rules, root).run(segments, root);
}

}  // namespace mneme::kv::json
