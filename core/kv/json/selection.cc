// Evaluates paths.
#include <re2/re2.h>

#include <map>

#include "core/base/text.h"
#include "core/kv/json/path.h"
#include "core/kv/work.h"
#include "core/store/limits.h"

namespace mneme::kv::json {

namespace {

using Operation = Expression::Operation;

// About how many states the automaton of a regular expression has. All replicas must compute the same, so this does not
// ask the library.
uint64_t states_of(std::string_view pattern) {
  constexpr uint64_t kMostRepetitions = 1000;  // as in RE2
  uint64_t repetitions = 1;
  for (std::string_view rest = pattern; !rest.empty();) {
    const bool may_count = rest[0] == '{' || rest[0] == ',';
    rest.remove_prefix(1);
    if (may_count) repetitions *= std::max<uint16_t>(take_whole_number<uint16_t>(rest).value_or(1), 1);
    repetitions = std::min(repetitions, kMostRepetitions);
  }
  return (1 + pattern.size()) * repetitions;
}

class Selection {
 public:
  Selection(const Document& document, Text root) : document_(document), meter_(document.meter()), root_(root) {}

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
    filters_ > 0 ? meter_.borrow(bytes * matches.size()) : meter_.reserve(bytes);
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
        ++filters_;
        const bool is_wanted = selector.sort == kWildcard || holds(selector.filter[0], child.value);
        --filters_;
        if (is_wanted) add(inside(parent, child), matches);
      });
    } else if (form_of(parent.value) != Form::kArray) {
      return;
    } else if (selector.sort == kSlice) {
      apply_slice(selector, parent, matches);
    } else {
      int64_t index = selector.start.value_or(0);
      if (index < 0) index += static_cast<int64_t>(document_.size(parent.value));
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

  // What a filter needs of a query's matches.
  struct Found {
    size_t count = 0;
    Text only;  // empty unless there is exactly one
  };

  // A query from the root finds the same for each element that its filter tests.
  Found query(const Expression& query, Text current) {
    const auto find = [&](Text from) {
      const Matches matches = run(query.segments, from);
      return Found{matches.size(), matches.size() == 1 ? matches[0].value : Text()};
    };
    if (query.is_relative) return find(current);
    if (const auto known = from_root_.find(&query); known != from_root_.end()) return known->second;
    return from_root_.emplace(&query, find(root_)).first->second;
  }

  bool holds(const Expression& test, Text current) {
    meter_.spend(kWorkOfVisit);
    const auto holds_here = [&](const Expression& operand) { return holds(operand, current); };
    if (test.operation == Operation::kOr) return std::ranges::any_of(test.operands, holds_here);
    if (test.operation == Operation::kAnd) return std::ranges::all_of(test.operands, holds_here);
    if (test.operation == Operation::kNot) return !holds(test.operands[0], current);
    if (test.operation == Operation::kQuery) return query(test, current).count > 0;
    std::string computed[2];
    const Text a = value_of(test.operands[0], current, computed[0]);
    const Text b = value_of(test.operands[1], current, computed[1]);
    if (a.empty() || b.empty()) return false;
    meter_.spend(a.size() + b.size());
    switch (test.operation) {
      case Operation::kEqual: return document_.equal(a, b);
      case Operation::kLess: return is_less(a, b);
      case Operation::kLessOrEqual: return is_less(a, b) || document_.equal(a, b);
      default: return matches_pattern(a, b, /*is_whole=*/test.operation == Operation::kMatch);
    }
  }

  // Empty: nothing.
  Text value_of(const Expression& term, Text current, std::string& computed) {
    if (term.operation == Operation::kLiteral) return term.literal;
    if (term.operation == Operation::kLength) {
      const Text value = value_of(term.operands[0], current, computed);
      if (is_container(value)) return computed = std::to_string(document_.size(value));
      if (form_of(value) != Form::kString) return {};
      meter_.spend(value.size());
      const auto begins_character = [](char c) { return (c & 0xc0) != 0x80; };
      return computed = std::to_string(std::ranges::count_if(unquoted(value), begins_character));
    }
    const Found found = query(term.operation == Operation::kQuery ? term : term.operands[0], current);
    if (term.operation == Operation::kCount) return computed = std::to_string(found.count);
    return found.only;
  }

  static bool is_less(Text a, Text b) {
    if (form_of(a) != form_of(b)) return false;
    if (form_of(a) == Form::kNumber) return std::is_lt(Number::of(a) <=> Number::of(b));
    return form_of(a) == Form::kString && unquoted(a) < unquoted(b);
  }

  // An invalid pattern matches nothing.
  bool matches_pattern(Text string, Text pattern, bool is_whole) {
    constexpr uint64_t kWorkOfCompiledState = 1024;
    constexpr uint64_t kWorkOfState = 4;  // for each byte of the string
    constexpr int64_t kPatternBytes = limits::kMiB;
    if (form_of(string) != Form::kString || form_of(pattern) != Form::kString) return false;
    const uint64_t states = states_of(pattern);
    const bool is_new = !patterns_.contains(pattern);
    meter_.spend(states * (kWorkOfState * string.size() + (is_new ? kWorkOfCompiledState : 0)));
    meter_.check();
    if (is_new) {
      constexpr size_t kMostKept = 8;
      if (patterns_.size() == kMostKept) patterns_.clear();
      RE2::Options options(RE2::Quiet);
      options.set_max_mem(kPatternBytes);
      patterns_.try_emplace(std::string(pattern), unquoted(pattern), options);
    }
    const RE2& compiled = patterns_.find(pattern)->second;
    return is_whole ? RE2::FullMatch(unquoted(string), compiled) : RE2::PartialMatch(unquoted(string), compiled);
  }

  const Document& document_;
  Meter& meter_;
  const Text root_;
  size_t filters_ = 0;  // that are being evaluated
  std::map<std::string, RE2, std::less<>> patterns_;
  std::map<const Expression*, Found> from_root_;  // never iterated
};

}  // namespace

Matches select(std::span<const Segment> segments, const Document& document, Text root) {
  return Selection(document, root).run(segments, root);
}

}  // namespace mneme::kv::json
