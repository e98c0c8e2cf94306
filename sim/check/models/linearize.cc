// Searches for a linearization under any sequential model, depth first.
//
// As in sim/check/search.h, the search goes from return to return, and first tries to place the operation that returns
// next. A configuration is the model's state, the operations that have been called and must still be placed, and the
// operations of unknown outcome that have taken effect. Two rules hold for every model:
//
//  - *Dominance*: an operation of unknown outcome never has to take effect. So a configuration is dropped if an equal
//    one was visited in which only a subset of those operations had taken effect.
//  - *Symmetry*: of operations that the model cannot tell apart, the one that returns first is placed first.
//
// Configurations are compared exactly, so a collision of hashes costs only time.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <map>
#include <tuple>

#include "core/base/printable.h"
#include "sim/check/models/part.h"

namespace mneme::check {
namespace {

class ModelSearch {
 public:
  ModelSearch(const HistoryPart& part, NumberedStates& states) : part_(part), states_(states) {
    std::map<std::tuple<std::string_view, std::string_view, std::string_view, std::string_view>, OpId> twins;
    for (const OpId id : part.ids) {
      const ModelOperation& op = part.history[id];
      if (op.failed()) continue;
      const std::string_view result = op.ok() ? op.result.json() : std::string_view();
      auto twin = static_cast<uint32_t>(ops_.size());
      if (states.ignores_clients())
        twin = twins.try_emplace({op.op, op.key, op.value.json(), result}, twin).first->second;
      ops_.push_back({id, op.call, op.ret, twin});
    }
    std::ranges::sort(ops_, {}, [](const Candidate& op) { return std::pair(op.ret, op.call); });
    for (Rank rank = 0; rank < ops_.size() && ops_[rank].ret != kForever; ++rank) by_call_.push_back(rank);
    std::ranges::sort(by_call_, {}, [&](Rank rank) { return ops_[rank].call; });
    offered_at_.resize(ops_.size());
  }

  ModelVerdict run() {
    bool complete = enter({.state = states_.reset()});
    while (!complete && !path_.empty()) {
      const size_t memory = memory_ + visited_.memory() + states_.memory();
      if (steps_ > part_.budget.steps || memory > part_.budget.memory_bytes) {
        return {.validity = Validity::kOutOfBudget,
                .summary = fmt::format("the budget ran out after {} steps and {} MiB", steps_, memory >> 20),
                .steps = steps_};
      }
      complete = advance();
    }
    ModelVerdict verdict = complete ? ModelVerdict{.judged = by_call_.size()} : explain();
    verdict.steps = steps_;
    return verdict;
  }

 private:
  using Rank = uint32_t;  // index into ops_
  using Ranks = std::vector<Rank>;
  static constexpr size_t kShownStates = 4;
  static constexpr size_t kShownChanges = 3;
  static constexpr size_t kShownWitnesses = 8;

  struct Candidate {
    OpId id;
    Position call;
    Position ret;
    uint32_t twin;  // equal for operations that the model cannot tell apart
  };
  struct Configuration {
    uint32_t state = 0;
    Ranks open = {};         // Operations that are called and still to be placed. Sorted.
    Ranks spent = {};        // Operations of unknown outcome that are placed. Sorted.
    size_t called = 0;       // The first `called` entries of by_call_ are open or placed.
    Ranks choices = {};      // Operations not yet tried as the next one. The best is last.
    OpId placed = 0;         // the operation that led here
    size_t last_change = 0;  // the index in path_ at which `state` began

    size_t bytes() const { return sizeof(*this) + sizeof(Rank) * (open.size() + spent.size() + choices.capacity()); }
  };
  struct StateChange {
    OpId id;
    uint32_t state;
  };

  // Tries the next choice, or backtracks. Returns true if all operations are placed.
  bool advance() {
    Configuration& from = path_.back();
    if (from.choices.empty()) {
      memory_ -= from.bytes();
      path_.pop_back();
      return false;
    }
    const Rank rank = from.choices.back();
    from.choices.pop_back();
    steps_ += 1 + from.open.size() + from.spent.size();
    const std::optional<uint32_t> state = states_.step(from.state, part_.history[ops_[rank].id]);
    if (!state) return false;
    Configuration next{.state = *state,
                       .open = from.open,
                       .spent = from.spent,
                       .called = from.called,
                       .placed = ops_[rank].id,
                       .last_change = *state == from.state ? from.last_change : path_.size()};
    if (std::erase(next.open, rank) == 0) next.spent.insert(std::ranges::lower_bound(next.spent, rank), rank);
    return enter(std::move(next));
  }

  // Opens the operations that are called before the next return, and extends the path. Returns true if no operation is
  // left to place.
  bool enter(Configuration next) {
    for (; next.called < by_call_.size(); ++next.called) {
      const Rank rank = by_call_[next.called];
      if (!next.open.empty() && ops_[rank].call > ops_[next.open.front()].ret) break;
      next.open.insert(std::ranges::lower_bound(next.open, rank), rank);
    }
    if (next.open.empty()) return true;
    if (!visit(next)) return false;
    next.choices = choices_of(next);
    memory_ += next.bytes();
    path_.push_back(std::move(next));
    note_progress();
    return false;
  }

  // Records the configuration. Returns false if an earlier one dominates it.
  bool visit(const Configuration& next) {
    Ranks key = next.open;
    key.push_back(next.state);
    const ValueId id = visited_.intern({reinterpret_cast<const char*>(key.data()), key.size() * sizeof(Rank)});
    spent_at_.resize(visited_.size());
    for (const Ranks& spent : spent_at_[id]) {
      steps_ += spent.size();
      if (std::ranges::includes(next.spent, spent)) return false;
    }
    spent_at_[id].push_back(next.spent);
    memory_ += 4 * sizeof(Ranks) + next.spent.size() * sizeof(Rank);  // two vectors, which may be half empty
    return true;
  }

  Ranks choices_of(const Configuration& at) {
    Ranks choices;
    const uint64_t now = ++steps_;
    const auto offer = [&](Rank rank) {
      ++steps_;
      uint64_t& offered_at = offered_at_[ops_[rank].twin];
      if (offered_at != now) choices.push_back(rank);
      offered_at = now;
    };
    std::ranges::for_each(at.open, offer);
    const Position next_return = ops_[at.open.front()].ret;
    for (auto rank = static_cast<Rank>(by_call_.size()); rank < ops_.size() && ops_[rank].call < next_return; ++rank) {
      if (!std::ranges::binary_search(at.spent, rank)) offer(rank);
    }
    std::ranges::reverse(choices);
    return choices;
  }

  // Remembers the furthest return that the search has reached, and how.
  void note_progress() {
    const Configuration& at = path_.back();
    if (at.open.front() < furthest_) return;
    if (at.open.front() > furthest_) {
      furthest_ = at.open.front();
      possible_.clear();
      changes_.clear();
      for (size_t i = at.last_change; i > 0 && changes_.size() < kShownChanges; i = path_[i - 1].last_change) {
        changes_.push_back({path_[i].placed, path_[i].state});
      }
    }
    if (possible_.size() <= kShownStates && std::ranges::count(possible_, at.state) == 0) possible_.push_back(at.state);
  }

  ModelVerdict explain() const {
    const Candidate& failing = ops_[furthest_];
    const ModelOperation& op = part_.history[failing.id];
    std::string summary = fmt::format("no order of the operations explains that c{} {} gave {}", op.client,
                                      describe_call(op), describe_reply(op));
    std::vector<std::string> states;
    states.reserve(possible_.size());
    for (const uint32_t state : possible_) {
      states.push_back(states.size() < kShownStates ? printable(states_.describe(state)) : "others");
    }
    if (!states.front().empty()) summary += fmt::format(": the state can only have been {}", fmt::join(states, " or "));

    std::vector<Witness> witnesses = {{failing.id, "impossible"}};
    for (const StateChange& change : changes_) {
      const std::string state = printable(states_.describe(change.state));
      witnesses.push_back({change.id, state.empty() ? "changes the state" : "leads to " + state});
    }
    for (const Candidate& other : ops_) {
      const bool is_open = other.call < failing.ret && other.ret > failing.ret;
      if (is_open && witnesses.size() < kShownWitnesses) witnesses.push_back({other.id, "still open"});
    }
    return violation_of("not linearizable", std::move(summary), std::move(witnesses));
  }

  const HistoryPart& part_;
  NumberedStates& states_;
  std::vector<Candidate> ops_;  // Sorted by return. Operations of unknown outcome follow, sorted by call.
  Ranks by_call_;               // The operations that succeeded, sorted by call.
  std::vector<Configuration> path_;
  Interner visited_;                          // Keys made of the open operations and the state.
  std::vector<std::vector<Ranks>> spent_at_;  // For each id in visited_, the `spent` of each visit.
  std::vector<uint64_t> offered_at_;          // For each twin, the step at which choices_of() last offered it.
  uint64_t steps_ = 0;
  size_t memory_ = 0;  // Bytes used by path_ and spent_at_.

  Rank furthest_ = 0;
  std::vector<uint32_t> possible_;    // The states seen before the return of furthest_.
  std::vector<StateChange> changes_;  // The last state changes on the first path that reached furthest_.
};

}  // namespace

ModelVerdict linearize(const HistoryPart& part, NumberedStates& states) { return ModelSearch(part, states).run(); }

ModelVerdict linearize(const ModelHistory& history, NumberedStates& states, const Budget& budget) {
  const auto partition = [&](const ModelOperation& op) { return states.partition(op); };
  const auto search_one = [&](const HistoryPart& part) { return linearize(part, states); };
  return check_parts(history, budget, partition, search_one).value();
}

}  // namespace mneme::check
