#include "sim/run/necessity.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>

#include "sim/faults/words.h"

namespace mneme::sim {

namespace {

constexpr uint64_t kMostTries = 100;
constexpr uint64_t kMostTriedEvents = 500'000;  // of all tries together

class NecessityFinder {
 public:
  NecessityFinder(const Draft& draft, const RunResult& failed, const RunTrials& run_trials)
      : draft_(draft),
        signature_(signature_of(failed)),
        run_trials_(run_trials),
        tries_left_(failed.property == "hang" ? 0 : std::min(kMostTries, kMostTriedEvents / (failed.events + 1))) {}

  Necessity run() {
    Necessity notes = Necessity::untried(draft_);
    std::vector<std::string*> left;  // the notes of the items that draft_ still has
    for (std::vector<std::string>* list : {&notes.faults, &notes.operations})
      for (std::string& note : *list) left.push_back(&note);
    while (drop_one(left)) {
    }
    for (size_t fault = 0; fault < draft_.faults.size(); ++fault) {
      if (left[fault]->empty()) continue;
      for (const FaultParameter& parameter : parameters_of(*draft_.faults[fault]))
        if (const std::string needs = needs_of(fault, parameter); !needs.empty()) *left[fault] += ", " + needs;
    }
    notes.needed = draft_.size();
    return notes;
  }

 private:
  // Leaves out the first item that is not needed, for good: of two items that can replace each other, one is needed.
  // False: there is no such item, or no try is left.
  bool drop_one(std::vector<std::string*>& notes) {
    std::optional<size_t> needless;
    auto without = [&](size_t item) {
      Draft draft = draft_;
      draft.drop_item(item);
      return draft.recipe();
    };
    auto take = [&](size_t item, const RunResult& result) {
      --tries_left_;
      if (signature_of(result) == signature_) needless = item;
      *notes[item] = needless ? "not needed" : "needed";
      return !needless;
    };
    run_trials_({std::min<size_t>(notes.size(), tries_left_), without, take});
    if (!needless) return false;
    draft_.drop_item(*needless);
    notes.erase(notes.begin() + static_cast<ptrdiff_t>(*needless));
    return true;
  }

  // Returns for each change whether the run still fails. Empty: too few tries are left, or the user wants to stop.
  std::vector<bool> try_each(size_t count, const std::function<void(Draft&, size_t)>& change) {
    if (count == 0 || count > tries_left_) return {};
    tries_left_ -= count;
    std::vector<bool> failing;
    auto recipe = [&](size_t nth) {
      Draft draft = draft_;
      change(draft, nth);
      return draft.recipe();
    };
    auto take = [&](size_t, const RunResult& result) {
      failing.push_back(signature_of(result) == signature_);
      return true;
    };
    return run_trials_({count, recipe, take}) ? failing : std::vector<bool>();
  }

  std::string needs_of(size_t fault, const FaultParameter& parameter) {
    using Type = FaultParameter::Type;
    // Parameters that a fault's text does not show have no effect on this kind of fault.
    auto is_shown = [&](int64_t value) {
      Draft other = draft_;
      other.set(fault, parameter.name, value);
      return other.faults[fault]->text() != draft_.faults[fault]->text();
    };
    auto with = [&](const std::vector<int64_t>& values) {
      return try_each(std::ranges::any_of(values, is_shown) ? values.size() : 0,
                      [&](Draft& draft, size_t nth) { draft.set(fault, parameter.name, values[nth]); });
    };
    if (parameter.type == Type::kServer || parameter.type == Type::kMachine) {
      std::vector<int64_t> others;
      for (int64_t server = 1; server <= draft_.targets.servers; ++server)
        if (server != parameter.value) others.push_back(server);
      const bool any = !others.empty() && with(others) == std::vector<bool>(others.size(), true);
      return any ? fmt::format("{} any server", parameter.name) : "";
    }
    const bool is_time = parameter.type == Type::kTime;
    if (!is_time && parameter.type != Type::kNumber) return "";
    auto bounded = [&](int64_t value) { return std::clamp(value, parameter.lowest, parameter.highest); };
    if (parameter.value == parameter.weakest()) {
      const int64_t unit = is_time ? 5 * kMillisecond : 1;
      const bool any =
          with({bounded(2 * unit), bounded(10 * unit), bounded(100 * unit)}) == std::vector{true, true, true};
      return !any ? "" : fmt::format("{}{}", parameter.name, parameter.name == "for" ? " any time" : ": any value");
    }
    const int64_t weaker = parameter.value + (parameter.value < 0 ? 1 : -1) * parameter.precision();
    if (with({bounded(weaker), bounded(2 * parameter.value), bounded(4 * parameter.value)}) !=
        std::vector{false, true, true})
      return "";
    return fmt::format("{} {} {}", parameter.name, parameter.value < 0 ? "at most" : "at least",
                       text_of(parameter, draft_.faults[fault]->names));
  }

  Draft draft_;  // without the items that are not needed
  const std::string signature_;
  const RunTrials& run_trials_;
  uint64_t tries_left_;
};

}  // namespace

Necessity find_necessity(const Draft& draft, const RunResult& failed, const RunTrials& run_trials) {
  return NecessityFinder(draft, failed, run_trials).run();
}

}  // namespace mneme::sim
