#include "sim/check/checker.h"

#include <algorithm>
#include <numeric>

#include "core/base/check.h"
#include "sim/check/brute_force.h"
#include "sim/check/by_revision.h"
#include "sim/check/refute.h"
#include "sim/check/unique_writes.h"

namespace mneme::check {
namespace {

// The operations grouped by key, and in the order of their calls within a key.
struct Split {
  std::vector<OpId> ids;
  std::vector<size_t> begins;  // where each key begins in `ids`; one more entry for the end
};

Split split(const History& history) {
  std::vector<OpId> by_call(history.positions, UINT32_MAX);
  Split out;
  out.begins.assign(history.keys.size() + 1, 0);
  for (OpId id = 0; id < history.operations.size(); ++id) {
    const Operation& op = history.operations[id];
    CHECK(op.call < history.positions && by_call[op.call] == UINT32_MAX && op.key < history.keys.size());
    by_call[op.call] = id;
    ++out.begins[op.key + 1];
  }
  for (size_t key = 1; key < out.begins.size(); ++key) out.begins[key] += out.begins[key - 1];
  std::vector<size_t> at(out.begins.begin(), out.begins.end() - 1);
  out.ids.resize(history.operations.size());
  for (OpId id : by_call) {
    if (id != UINT32_MAX) out.ids[at[history.operations[id].key]++] = id;
  }
  return out;
}

// The history up to position `end`: leaves out later calls, and makes later returns unknown outcomes.
std::vector<Operation> up_to(const KeyView& key, Position end) {
  std::vector<Operation> out;
  for (OpId id : key.ids) {
    Operation op = key.operations[id];
    if (op.call > end) break;
    if (op.outcome == Outcome::kOk && op.ret > end) {
      op.outcome = Outcome::kUnknown;
      op.reply = ReplyKind::kNothing;
      op.ret = kForever;
    }
    out.push_back(op);
  }
  return out;
}

std::vector<OpId> count_up(size_t n) {
  std::vector<OpId> ids(n);
  std::iota(ids.begin(), ids.end(), 0);
  return ids;
}

struct KeyResult {
  Answer answer = Answer::kInconclusive;
  OpId failing = UINT32_MAX;  // kViolation found by a search: impossible up to this return or a later one
};

// The budget of a search whose result cannot change the verdict any more.
Budget small_budget(const Budget& budget) {
  return {.steps = std::min<uint64_t>(budget.steps, 1'000'000),
          .memory_bytes = std::min<uint64_t>(budget.memory_bytes, 32 << 20)};
}

// kInconclusive: the key needs a search.
KeyResult check_without_search(const KeyView& key, const CheckOptions& options, UniqueScratch& scratch,
                               Verdict& verdict) {
  std::vector<OpId> order;
  if (options.by_revision) {
    if (auto found = order_by_revision(key)) {
      verdict.order.insert(verdict.order.end(), found->begin(), found->end());
      return {Answer::kLinearizable};
    }
  }
  if (options.linear_path) {
    UniqueAnswer answer = check_unique_writes(key, kForever, scratch, order);
    if (answer == UniqueAnswer::kLinearizable) {
      verdict.order.insert(verdict.order.end(), order.begin(), order.end());
      return {Answer::kLinearizable};
    }
    if (answer == UniqueAnswer::kViolation) return {Answer::kViolation};
  }
  return {options.refutations && refute(key) ? Answer::kViolation : Answer::kInconclusive};
}

// `briefly`: the history is refuted already, so the search gets a small budget.
KeyResult check_by_search(const KeyView& key, const CheckOptions& options, bool briefly, Verdict& verdict) {
  Prepared prepared(key);
  Budget budget = options.budget;
  if (briefly) {
    budget = small_budget(budget);
    budget.steps -= std::min(budget.steps, verdict.steps);  // one budget for all searches
    budget.steps /= 1 + prepared.slots / 64;                // the time of a step grows with the open operations
  }
  Found found = search(prepared, budget, options.method);
  verdict.steps += found.steps;
  verdict.memory = std::max(verdict.memory, found.memory);
  verdict.order.insert(verdict.order.end(), found.order.begin(), found.order.end());
  return {found.answer, found.failing};
}

// Finds the first return up to which the history is impossible, by bisection: it is impossible up to every later
// return, too. `hint` is the return at which a search failed. It may come too early, because the search knows the
// replies of operations that are still open there.
// With `refuted`, the first bisection uses no search, and a second one follows only if a search finds an earlier
// return.
OpId first_impossible(const KeyView& key, OpId hint, bool refuted, const CheckOptions& options,
                      UniqueScratch& scratch) {
  std::vector<OpId> returns;
  for (OpId id : key.ids) {
    if (key.operations[id].outcome == Outcome::kOk) returns.push_back(id);
  }
  std::ranges::sort(returns, {}, [&](OpId id) { return key.operations[id].ret; });
  std::vector<OpId> order;
  bool may_search = !refuted;
  auto possible = [&](OpId id) {
    Position end = key.operations[id].ret;
    UniqueAnswer answer = check_unique_writes(key, end, scratch, order);
    if (answer != UniqueAnswer::kNotApplicable) return answer == UniqueAnswer::kLinearizable;
    std::vector<Operation> operations = up_to(key, end);
    std::vector<OpId> ids = count_up(operations.size());
    KeyView prefix{operations.data(), ids, key.values, key.initial};
    Verdict unused;
    Answer found = check_without_search(prefix, options, scratch, unused).answer;
    if (found == Answer::kInconclusive && may_search) found = check_by_search(prefix, options, refuted, unused).answer;
    return found != Answer::kViolation;
  };
  auto begin = returns.begin();
  if (refuted) {
    const auto first = std::partition_point(begin, returns.end() - 1, possible);
    may_search = true;
    return first == begin || possible(first[-1]) ? *first : *std::partition_point(begin, first - 1, possible);
  }
  if (hint != UINT32_MAX) {
    begin = std::ranges::find(returns, hint);
    if (!possible(hint)) return hint;
  }
  return *std::partition_point(begin, returns.end() - 1, possible);
}

// Returns the values that the key may have held while `failing` was open, and sets `trace` to those after each earlier
// return. Does nothing for very long histories.
std::vector<ValueId> follow(const KeyView& key, OpId failing, Budget budget, Trace& trace) {
  constexpr size_t kWorthIt = 100'000;
  if (key.ids.size() > kWorthIt) return {};
  std::vector<Operation> operations = up_to(key, key.operations[failing].ret);
  std::vector<OpId> ids = count_up(operations.size());
  budget.steps = std::min<uint64_t>(budget.steps, 4'000'000);
  Prepared prepared({operations.data(), ids, key.values, key.initial}, false);
  Found found = search(prepared, budget, Method::kTrace);
  for (size_t layer = 1; layer < found.trace.size(); ++layer) {
    trace.returns.push_back(prepared.ops[prepared.layers[layer - 1].returning].ret);
    trace.states.push_back(std::move(found.trace[layer]));
  }
  // Computed values that do not occur in the history have no id in it, so the caller gets kOther for them.
  for (ValueId& state : found.states) state = state < key.values->size() ? state : Values::kOther;
  std::ranges::sort(found.states);
  found.states.erase(std::ranges::unique(found.states).begin(), found.states.end());
  return found.states;
}

// Makes the core from a refutation of the history up to the failing return, if that core is smaller than `at_least`.
// Returns whether it did.
bool explain_by_refutation(const KeyView& key, size_t at_least, Violation& violation) {
  const std::vector<Operation> operations = up_to(key, key.operations[violation.failing].ret);
  const std::vector<OpId> ids = count_up(operations.size());
  std::optional<Refutation> refutation = refute({operations.data(), ids, key.values, key.initial});
  if (!refutation) return false;
  // The failing operation is another one than the refuted if its reply shows that it was no source after all.
  const auto failing = static_cast<OpId>(std::ranges::find(key.ids, violation.failing) - key.ids.begin());
  const auto place = std::ranges::lower_bound(refutation->ids, failing);
  if (place == refutation->ids.end() || *place != failing) refutation->ids.insert(place, failing);
  if (refutation->ids.size() >= at_least) return false;
  Core core{.from = {key.initial.begin(), key.initial.end()}};
  for (OpId index : refutation->ids) {
    core.operations.push_back(operations[index]);
    core.ids.push_back(key.ids[index]);
  }
  core.confirmed = linearizable_by_brute_force(core.operations, *key.values, core.from, false, &core.steps) == false;
  violation.core = std::move(core);
  violation.reason = std::move(refutation->reason);
  return true;
}

// Whether so many writes overlap `failing` that a list of possible values would tell nothing.
bool is_crowded(const KeyView& key, OpId failing) {
  constexpr ptrdiff_t kCrowd = 256;
  const Operation& last = key.operations[failing];
  return kCrowd < std::ranges::count_if(
                      key.ids,
                      [&](OpId id) {
                        const Operation& op = key.operations[id];
                        return op.kind != Kind::kGet && op.outcome != Outcome::kFailed && op.call < last.ret &&
                               op.ret > last.call;
                      });
}

void explain(const KeyView& key, const CheckOptions& options, UniqueScratch& scratch, Violation& violation) {
  const bool refuted = options.refutations && refute(key);
  Budget budget = options.budget;
  if (refuted) budget.memory_bytes = small_budget(budget).memory_bytes;
  violation.failing = first_impossible(key, violation.failing, refuted, options, scratch);
  if (refuted && is_crowded(key, violation.failing) && explain_by_refutation(key, SIZE_MAX, violation)) return;
  Trace trace;
  violation.possible = follow(key, violation.failing, budget, trace);
  // If one search cannot follow the history, the many searches of reduce() would only use up their budget.
  if (refuted && violation.possible.empty() && explain_by_refutation(key, SIZE_MAX, violation)) return;
  violation.core = reduce(key, violation.failing, trace, budget);
  const size_t size = violation.core.operations.size();
  if (refuted && size > kBruteForceOperations) explain_by_refutation(key, size, violation);
}

}  // namespace

Verdict check(const History& history, const CheckOptions& options) {
  Verdict verdict;
  verdict.answer = Answer::kLinearizable;
  Split keys = split(history);
  for (KeyId key = 0; key < history.keys.size(); ++key) verdict.keys += keys.begins[key] < keys.begins[key + 1] ? 1 : 0;
  UniqueScratch scratch;
  auto view = [&](KeyId key) {
    auto ids = std::span(keys.ids).subspan(keys.begins[key], keys.begins[key + 1] - keys.begins[key]);
    return KeyView{history.operations.data(), ids, &history.values, {&history.initial, 1}};
  };
  auto has_operations = [&](KeyId key) { return keys.begins[key] < keys.begins[key + 1]; };
  auto is_any_refuted_after = [&](KeyId key) {
    Verdict unused;
    while (++key < history.keys.size()) {
      if (!has_operations(key)) continue;
      if (check_without_search(view(key), options, scratch, unused).answer == Answer::kViolation) return true;
    }
    return false;
  };
  std::optional<bool> later_key_refuted;  // set before the first search
  for (KeyId key = 0; key < history.keys.size(); ++key) {
    if (!has_operations(key)) continue;
    KeyResult result = check_without_search(view(key), options, scratch, verdict);
    if (result.answer == Answer::kInconclusive) {
      if (!later_key_refuted) later_key_refuted = options.refutations && is_any_refuted_after(key);
      result = check_by_search(view(key), options, *later_key_refuted, verdict);
    }
    if (result.answer == Answer::kInconclusive && verdict.answer == Answer::kLinearizable) {
      verdict.answer = Answer::kInconclusive;
      verdict.inconclusive = key;
    }
    if (result.answer != Answer::kViolation) continue;
    verdict.answer = Answer::kViolation;
    verdict.violation = {.key = key, .failing = result.failing};
    break;
  }
  if (verdict.answer != Answer::kLinearizable) verdict.order.clear();
  if (verdict.answer == Answer::kViolation && options.explain) {
    explain(view(verdict.violation.key), options, scratch, verdict.violation);
  }
  return verdict;
}

bool replay(const History& history, const std::vector<OpId>& order) {
  Values values(history.values);
  std::vector<ValueId> state(history.keys.size(), history.initial);
  std::vector<Position> latest_call(history.keys.size(), 0);
  std::vector<bool> placed(history.operations.size(), false);
  for (OpId id : order) {
    const Operation& op = history.operations.at(id);
    std::optional<ValueId> next = step(state[op.key], op, values);
    latest_call[op.key] = std::max(latest_call[op.key], op.call);
    if (placed[id] || op.outcome == Outcome::kFailed || op.ret < latest_call[op.key] || !next) return false;
    placed[id] = true;
    state[op.key] = *next;
  }
  for (OpId id = 0; id < history.operations.size(); ++id) {
    // A read without a known result fits everywhere, so the order may leave it out.
    const Operation& op = history.operations[id];
    bool blind_read = op.kind == Kind::kGet && op.reply == ReplyKind::kNothing;
    if (op.outcome == Outcome::kOk && !placed[id] && !blind_read) return false;
  }
  return true;
}

}  // namespace mneme::check
