// One sweep goes through the calls and returns. At the return of an operation R that is possible only if the key holds
// the value v (a read, a cas that swapped, ...), it judges R by the operations that have been called so far.
//
// An operation that did not fail and can write a known value is a *source* of that value, and so is the initial state.
// A source that needs a value itself, as a cas does, counts only when that value has a source. Appends and increments
// that do not tell their result are *relative*: what they write depends on the order. R is impossible if:
//
//  - *No source*: v has no source, and relative operations cannot make v from a value that has one.
//  - *Stale*: all sources of v returned before an operation X was called, X returned before R was called, and the key
//    held another value right after X.
//  - *Used up*: R replaces v, and more operations have replaced v than v has sources.
//  - *Bounds*: only increments have changed the key, and v is not between the least and the greatest sum of a set of
//    them that includes all that returned before R was called.
//  - *Fragments*: there is exactly one way to cut v into a value with a source and appended fragments, and v has a
//    fragment more often than it was appended, or lacks one that was acknowledged before R's call and after all sources
//    had returned, or begins with a stale value.
//
// Where the sweep cannot tell, it assumes that R is possible.
#include "sim/check/refute.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <set>
#include <unordered_map>

namespace mneme::check {
namespace {

constexpr uint32_t kNobody = UINT32_MAX;
constexpr int64_t kBeforeAll = -1;  // the position at which the initial value is written

// What the sweep knows of an operation.
struct Effect {
  std::optional<ValueId> needs;   // the operation takes effect only in this state
  std::optional<ValueId> leaves;  // the state afterwards, if it takes effect
  bool writes = false;            // The operation is a source of `leaves`.
  bool certain = false;           // The operation happened, so `needs` and `leaves` are facts.
  bool relative = false;
  bool impossible = false;  // the reply contradicts the operation
};

Effect effect_of(const Operation& op, Values& values) {
  const Shape shape = shape_of(op, values);
  const bool ok = op.outcome == Outcome::kOk;
  if (shape.impossible) return {.impossible = true};
  if (shape.pre != StateBefore::kAsk) {
    Effect effect{.writes = !shape.observes(), .certain = ok};
    if (shape.pre == StateBefore::kIs) effect.needs = effect.leaves = shape.pre_value;
    if (shape.post == StateAfter::kTo) effect.leaves = shape.to;
    return effect;
  }
  switch (op.kind) {
    case Kind::kCas: return {.needs = op.a, .leaves = op.b, .writes = true};
    case Kind::kSetNx: return {.needs = kAbsent, .leaves = op.a, .writes = true};
    case Kind::kIncr:
      if (ok && op.reply == ReplyKind::kNumber) {
        return {.leaves = values.intern(std::to_string(op.reply_number)), .writes = true, .certain = true};
      }
      return {.relative = !ok || op.reply == ReplyKind::kNothing};  // an error changes nothing
    case Kind::kAppend:
      if (ok && op.reply == ReplyKind::kValue) return {.leaves = op.reply_value, .writes = true, .certain = true};
      // Appending nothing only creates a key that is absent.
      if (values.length(op.a) == 0) return {.needs = kAbsent, .leaves = values.intern(""), .writes = true};
      return {.relative = true};
    default: return {.leaves = kAbsent, .writes = true};  // an expiry or a delete
  }
}

// Tracks operations that have returned, to find the last-called one that left a value other than a given one.
class LastCalled {
 public:
  struct Entry {
    int64_t call = kBeforeAll;
    uint32_t index = kNobody;
    ValueId leaves = kAnyValue;
  };

  void add(const Entry& entry) {
    if (entry.call > first_.call) {
      if (entry.leaves != first_.leaves) second_ = first_;
      first_ = entry;
    } else if (entry.call > second_.call && entry.leaves != first_.leaves) {
      second_ = entry;
    }
  }
  const Entry& other_than(ValueId value) const { return first_.leaves != value ? first_ : second_; }

 private:
  Entry first_;
  Entry second_;  // leaves another value than first_
};

// The sums of the positive and of the negative amounts of some increments.
struct Amounts {
  __int128 up = 0;
  __int128 down = 0;

  void add(int64_t amount) { (amount > 0 ? up : down) += amount; }
};

// What the operations that have returned prove. Each operation is judged by this state at its call.
struct Acknowledged {
  LastCalled any;
  LastCalled writers;
  Amounts increments;
  size_t appends = 0;  // Counts only relative appends.
};

// Operations are named by their index into KeyView::ids.
class Refuter {
 public:
  explicit Refuter(const KeyView& key) : key_(key), values_(*key.values), initial_(key.initial.front()) {}

  std::optional<Refutation> run() {
    std::vector<uint32_t> returns;
    for (uint32_t i = 0; i < key_.ids.size(); ++i) {
      if (op(i).outcome == Outcome::kFailed) {
        effects_.emplace_back();
        continue;
      }
      effects_.push_back(effect_of(op(i), values_));
      has_relative_ |= effects_.back().relative;
      if (op(i).outcome == Outcome::kOk) returns.push_back(i);
    }
    std::ranges::sort(returns, {}, [&](uint32_t i) { return op(i).ret; });
    by_value_[initial_].count = 1;
    source_lengths_.insert(values_.length(initial_));
    at_call_.reserve(key_.ids.size());
    for (const uint32_t i : returns) {
      while (at_call_.size() < key_.ids.size() && op(called()).call < op(i).ret) on_call(called());
      if (std::optional<Refutation> found = judge(i)) return found;
      on_return(i);
    }
    return std::nullopt;
  }

 private:
  struct Sources {
    uint32_t count = 0;                // The number of sources. The initial state counts as one.
    uint32_t replaced = 0;             // How many operations that have returned replaced this value.
    int64_t last_return = kBeforeAll;  // kForever if a source has an unknown outcome.
    uint32_t last = kNobody;           // the source with that return
    std::vector<uint32_t> waiting;     // sources of other values that need this one
  };

  // The ways to cut a value into a base that has a source and the fragments that relative appends added.
  struct Cuts {
    uint8_t ways = 0;                  // 2 means several, or not known.
    std::string_view base;             // Valid if `ways` is 1.
    std::map<ValueId, uint32_t> uses;  // Valid if `ways` is 1: how often each fragment occurs.
  };

  const Operation& op(uint32_t i) const { return key_.operations[key_.ids[i]]; }
  uint32_t called() const { return static_cast<uint32_t>(at_call_.size()); }
  int64_t return_of(uint32_t i) const { return op(i).outcome == Outcome::kOk ? op(i).ret : kForever; }
  std::string_view contents(ValueId value) const { return value == kAbsent ? "" : values_.text(value); }
  bool has_source(ValueId value) const {
    const auto at = by_value_.find(value);
    return at != by_value_.end() && at->second.count > 0;
  }

  void on_call(uint32_t i) {
    at_call_.push_back(acknowledged_);
    const Effect& effect = effects_[i];
    if (!effect.relative && !effect.writes) return;
    if (op(i).kind == Kind::kIncr) {
      increments_.add(op(i).amount);
    } else {
      only_increments_ = false;
    }
    if (effect.relative) {
      last_relative_return_ = std::max(last_relative_return_, return_of(i));
      any_integer_ |= op(i).kind == Kind::kIncr;
      if (op(i).kind != Kind::kAppend) return;
      ++appended_[op(i).a];
      fragment_lengths_.insert(values_.length(op(i).a));
    } else if (effect.needs && !has_relative_ && !has_source(*effect.needs)) {
      by_value_[*effect.needs].waiting.push_back(i);
    } else {
      add_source(i);
    }
  }

  // Also adds the sources that have waited for this one.
  void add_source(uint32_t first) {
    for (std::vector<uint32_t> pending{first}; !pending.empty();) {
      const uint32_t i = pending.back();
      pending.pop_back();
      const ValueId value = effects_[i].leaves.value_or(kAbsent);
      Sources& sources = by_value_[value];
      if (++sources.count == 1 && has_relative_) source_lengths_.insert(values_.length(value));
      if (return_of(i) > sources.last_return) {
        sources.last_return = return_of(i);
        sources.last = i;
      }
      last_source_return_ = std::max(last_source_return_, return_of(i));
      pending.insert(pending.end(), sources.waiting.begin(), sources.waiting.end());
      sources.waiting.clear();
    }
  }

  void on_return(uint32_t i) {
    const Effect& effect = effects_[i];
    if (op(i).kind == Kind::kIncr && (effect.relative || effect.writes)) acknowledged_.increments.add(op(i).amount);
    if (op(i).kind == Kind::kAppend && effect.relative) acknowledged_appends_.push_back(i);
    acknowledged_.appends = acknowledged_appends_.size();
    if (!effect.certain || !effect.leaves) return;
    const LastCalled::Entry entry{op(i).call, i, *effect.leaves};
    acknowledged_.any.add(entry);
    if (effect.writes) acknowledged_.writers.add(entry);
  }

  std::optional<Refutation> judge(uint32_t i) {
    const Effect& effect = effects_[i];
    if (effect.impossible) return refutation(i, {}, "no value of the key gives this reply");
    if (!effect.certain || !effect.needs) return std::nullopt;
    const ValueId value = *effect.needs;
    if (auto found = out_of_bounds(i)) return found;
    Sources& sources = by_value_[value];
    sources.replaced += effect.writes ? 1 : 0;
    const bool by_increment = any_integer_ && value != kAbsent && values_.integer(value);
    const Cuts cuts = appended_.empty() || value == kAbsent ? Cuts() : cut(contents(value));
    if (!by_increment && cuts.ways == 0) return judge_by_sources(i, value, sources);
    if (!by_increment && cuts.ways == 1 && sources.count == 0) return judge_by_fragments(i, cuts);
    return stale(i, at_call_[i].any, value, /*relative=*/true);
  }

  // For a value that no relative operation can have made.
  std::optional<Refutation> judge_by_sources(uint32_t i, ValueId value, const Sources& sources) {
    if (sources.count == 0) return without_source(i, value);
    if (auto found = stale(i, at_call_[i].any, value)) return found;
    if (sources.replaced > sources.count) return used_up(i, value);
    if (appended_.empty()) return std::nullopt;
    return lacks_fragment(i, {});
  }

  std::optional<Refutation> judge_by_fragments(uint32_t i, const Cuts& cuts) {
    for (const auto& [fragment, uses] : cuts.uses) {
      if (uses <= appended_.at(fragment)) continue;
      return refutation(i, called_where([&, fragment = fragment](uint32_t j) { return appends(j, fragment); }),
                        fmt::format("the value contains {} more often than it was appended", shown(fragment)));
    }
    // An empty base may be an absent key or an empty value.
    const ValueId text = values_.find(cuts.base);
    const bool from_text = text != kAbsent && has_source(text);
    if (!any_integer_ && !(from_text && cuts.base.empty() && has_source(kAbsent))) {
      const ValueId base = from_text ? text : kAbsent;
      if (auto found = stale(i, at_call_[i].writers, base)) return found;
    }
    return lacks_fragment(i, cuts.uses);
  }

  // Goes from the end of `text` to its start. Counts only cuts with at least one fragment.
  Cuts cut(std::string_view text) const {
    size_t allowance = 256 * (text.size() + 64);  // bytes to hash, so that the time stays linear
    std::vector<uint8_t> ways(text.size() + 1, 0);
    std::vector<ValueId> fragment_at(text.size() + 1, kAbsent);
    ways.back() = 1;
    Cuts cuts;
    auto afford = [&](size_t bytes) {
      allowance -= std::min(allowance, bytes + 16);
      return allowance > 0;
    };
    for (size_t end = text.size() + 1; end-- > 0;) {
      if (ways[end] == 0) continue;
      const std::string_view head = text.substr(0, end);
      if (end < text.size() && any_integer_ && parse_integer(head)) return {.ways = 2};
      if (end < text.size() && source_lengths_.contains(end)) {
        if (!afford(end)) return {.ways = 2};
        if (is_base(head)) {
          if (cuts.ways + ways[end] > 1) return {.ways = 2};
          cuts = {.ways = 1, .base = head};
        }
      }
      for (const size_t length : fragment_lengths_) {
        if (length > end) break;
        if (!afford(length)) return {.ways = 2};
        const ValueId fragment = key_.values->find(head.substr(end - length));
        if (!appended_.contains(fragment)) continue;
        ways[end - length] = static_cast<uint8_t>(std::min(2, ways[end - length] + ways[end]));
        fragment_at[end - length] = fragment;
      }
    }
    for (size_t at = cuts.base.size(); cuts.ways == 1 && at < text.size(); at += values_.length(fragment_at[at])) {
      ++cuts.uses[fragment_at[at]];
    }
    return cuts;
  }

  bool is_base(std::string_view text) const {
    if (text.empty() && has_source(kAbsent)) return true;
    const ValueId value = values_.find(text);
    return value != kAbsent && has_source(value);
  }
  bool appends(uint32_t j, ValueId fragment) const {
    return effects_[j].relative && op(j).kind == Kind::kAppend && op(j).a == fragment;
  }

  // `uses` counts all fragments that were appended since a source wrote the key.
  std::optional<Refutation> lacks_fragment(uint32_t i, std::map<ValueId, uint32_t> uses) const {
    if (any_integer_) return std::nullopt;  // An increment may have replaced the fragment.
    auto must_be_there = [&](uint32_t j) { return op(j).call > last_source_return_ && return_of(j) < op(i).call; };
    size_t skips_left = 1024;  // Bounds the skipped appends that overlap a source, so that the time stays linear.
    for (size_t n = at_call_[i].appends; n > 0 && skips_left > 0; --n) {
      const uint32_t append = acknowledged_appends_[n - 1];
      if (return_of(append) <= last_source_return_) break;
      if (!must_be_there(append)) {
        --skips_left;
        continue;
      }
      const ValueId fragment = op(append).a;
      if (uses[fragment]-- > 0) continue;
      return refutation(i, called_where([&](uint32_t j) { return appends(j, fragment) && must_be_there(j); }),
                        fmt::format("the value lacks an acknowledged append of {}", shown(fragment)));
    }
    return std::nullopt;
  }

  // `relative` is true if relative operations may have made the value, too.
  std::optional<Refutation> stale(uint32_t i, const LastCalled& returned, ValueId value, bool relative = false) const {
    const Sources& sources = by_value_.at(value);
    const LastCalled::Entry& later = returned.other_than(value);
    if (later.call <= std::max(sources.last_return, relative ? last_relative_return_ : kBeforeAll)) return std::nullopt;
    std::vector<uint32_t> others{later.index};
    if (sources.last != kNobody) others.push_back(sources.last);
    return refutation(
        i, others,
        fmt::format("the key held {} after every write of {} had returned", shown(later.leaves), shown(value)));
  }

  std::optional<Refutation> out_of_bounds(uint32_t i) const {
    const ValueId value = effects_[i].needs.value_or(kAbsent);
    if (!only_increments_ || !any_integer_ || value == kAbsent) return std::nullopt;
    const std::optional<int64_t> start = initial_ == kAbsent ? 0 : values_.integer(initial_);
    const std::optional<int64_t> number = values_.integer(value);
    if (!start || !number) return std::nullopt;
    const Amounts& certain = at_call_[i].increments;
    const __int128 least = *start + certain.up + increments_.down;
    const __int128 greatest = *start + increments_.up + certain.down;
    if (least <= *number && *number <= greatest) return std::nullopt;
    auto is_certain = [&](uint32_t j) {
      return (effects_[j].relative || effects_[j].writes) && return_of(j) < op(i).call;
    };
    // The operation alone is impossible, unless it has seen the initial value.
    return refutation(i, *number == *start ? called_where(is_certain) : std::vector<uint32_t>(),
                      fmt::format("the increments allow only values from {} to {}", least, greatest));
  }

  Refutation used_up(uint32_t i, ValueId value) const {
    auto matters = [&](uint32_t j) {
      const Effect& effect = effects_[j];
      const bool replaces = effect.certain && effect.needs == value && op(j).ret < op(i).ret;
      return effect.writes && (replaces || effect.leaves == value);
    };
    return refutation(i, called_where(matters),
                      fmt::format("{} is replaced more often than it is written", shown(value)));
  }

  Refutation without_source(uint32_t i, ValueId value) {
    std::string_view why = has_relative_ ? "no operations can make" : "no operation writes";
    for (uint32_t j = 0; j < key_.ids.size(); ++j) {
      Operation attempt = op(j);
      attempt.outcome = Outcome::kUnknown;
      const Effect effect = effect_of(attempt, values_);
      if (effect.writes && effect.leaves == value)
        why = "only operations that failed, came later or never applied write";
    }
    return refutation(i, {}, fmt::format("{} {}", why, shown(value)));
  }

  template <class Test>
  std::vector<uint32_t> called_where(const Test& test) const {
    std::vector<uint32_t> found;
    for (uint32_t j = 0; j < called(); ++j) {
      if (test(j)) found.push_back(j);
    }
    return found;
  }

  Refutation refutation(uint32_t i, std::vector<uint32_t> others, std::string reason) const {
    others.push_back(i);
    std::ranges::sort(others);
    others.erase(std::ranges::unique(others).begin(), others.end());
    for (uint32_t& index : others) index = key_.ids[index];
    return {key_.ids[i], std::move(others), std::move(reason)};
  }

  // Describes a value for people, even one that only this sweep has computed.
  std::string shown(ValueId value) const {
    Interner one;
    return describe_value(value == kAbsent ? kAbsent : one.intern(values_.text(value)), one);
  }

  const KeyView& key_;
  Values values_;
  const ValueId initial_;
  std::vector<Effect> effects_;
  // True if the history has any relative operation. Sources then do not wait, because no event would wake them.
  bool has_relative_ = false;

  // The state of the sweep. These members cover the operations that have been called.
  std::unordered_map<ValueId, Sources> by_value_;
  std::unordered_map<ValueId, uint32_t> appended_;  // How many relative appends add each fragment.
  std::set<size_t> fragment_lengths_;
  std::set<size_t> source_lengths_;  // The lengths of the values that have a source.
  int64_t last_source_return_ = kBeforeAll;
  int64_t last_relative_return_ = kBeforeAll;
  bool any_integer_ = false;  // there is a relative increment
  bool only_increments_ = true;
  Amounts increments_;

  // These members cover the operations that have returned.
  Acknowledged acknowledged_;
  std::vector<uint32_t> acknowledged_appends_;  // The relative appends, in the order of their returns.
  std::vector<Acknowledged> at_call_;           // acknowledged_ at the call of each operation
};

}  // namespace

std::optional<Refutation> refute(const KeyView& key) {
  return key.initial.size() == 1 ? Refuter(key).run() : std::nullopt;
}

}  // namespace mneme::check
