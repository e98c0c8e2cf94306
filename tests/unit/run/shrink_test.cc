// The shrinker and the notes about necessity, with a system whose failure is a known function of its plan.
#include "sim/run/shrink.h"

#include <algorithm>

#include "sim/run/necessity.h"
#include "sim/run/system.h"
#include "tests/test.h"

using namespace mneme;
using namespace mneme::sim;

namespace {

struct Idle final : System {
  static constexpr OptionSpec kOptions[] = {option("servers", 1, 9, 3, 5, "servers that do nothing")};
  void build(Builder& b) override { b.servers("n", b.option("servers"), {}); }
  Verdict judge() override { return Verdict::holds(); }
};

// Returns the summary of the failure; empty: the run passes.
using Bug = std::function<std::string(const Draft&)>;

struct Search {
  explicit Search(Bug its_bug, std::set<std::string> faults) : bug(std::move(its_bug)) {
    Recipe recipe = Draft(idle.recipe(1)).recipe();
    recipe.edits.written->faults.merge(faults);
    REQUIRE(recipe.edits.written->faults.size() > 15);
    small.emplace(shrink(recipe, run(recipe), run_trials, [](PlanSize) {}).value().recipe);
  }
  RunResult run(const Recipe& recipe) const {
    if (!idle.plan(recipe, recipe.options)) return {};
    const std::string summary = bug(Draft(recipe));
    return {.verdict = summary.empty() ? RunVerdict::kPassed : RunVerdict::kFailed, .summary = summary};
  }
  std::vector<std::string> notes(const Draft& draft) const {
    return find_necessity(draft, run(draft.recipe()), run_trials).faults;
  }

  const SystemKind idle = sim::system<Idle>("idle");
  const Bug bug;
  const RunTrials run_trials = [this](const Trials& trials) {
    for (size_t nth = 0; nth < trials.count && trials.take(nth, run(trials.recipe(nth)));) ++nth;
    return true;
  };
  std::optional<Draft> small;
};

// The duration of the fault with this id; -1: there is none.
WorldTime duration_of(const Draft& draft, uint64_t id) {
  const auto fault = std::ranges::find(draft.faults, id, &Fault::item);
  return fault == draft.faults.end() ? -1 : (*fault)->duration;
}

}  // namespace

TEST_CASE("shrinking leaves the one fault that is needed, at its threshold and of the weakest kind", "[run]") {
  const Search search([](const Draft& d) { return duration_of(d, 7) >= 310 * kMillisecond ? "too long" : ""; },
                      {"9s power_losses id=7 on=n2 for=4s"});
  REQUIRE(search.small->faults.size() == 1);
  CHECK(search.small->faults[0]->kind->count.name == "partitions");
  CHECK(duration_of(*search.small, 7) < 327 * kMillisecond);
  CHECK(search.small->base.options["servers"] == 3);
  CHECK(search.notes(*search.small)[0].starts_with("needed, for at least 0.3"));
}

TEST_CASE("notes tell which values do not matter, and which faults are not needed", "[run]") {
  const Search search([](const Draft& d) { return duration_of(d, 7) >= 0 ? "full" : ""; },
                      {"9s full_disks id=7 on=n2 for=4s"});
  Recipe edited = search.small->recipe();
  edited.edits.written->faults.insert("0s kills on=n1");
  CHECK(search.notes(Draft(edited)) == std::vector<std::string>{"not needed", "needed, on any server, for any time"});
}

TEST_CASE("shrinking does not slip to another failure", "[run]") {
  const Search search([](const Draft& d) { return duration_of(d, 7) >= 0 ? "the first bug" : "another bug"; },
                      {"9s full_disks id=7 on=n2 for=4s"});
  CHECK(search.small->faults.size() == 1);
}

TEST_CASE("values that must be equal are lowered together", "[run]") {
  const Search search(
      [](const Draft& d) { return duration_of(d, 7) >= 0 && duration_of(d, 7) == duration_of(d, 8) ? "equal" : ""; },
      {"9s full_disks id=7 on=n2 for=4s", "10s full_disks id=8 on=n1 for=4s"});
  CHECK(search.small->faults.size() == 2);
  CHECK(duration_of(*search.small, 8) == 0);
}

TEST_CASE("faults that only provide a coincidence go with another timing", "[run]") {
  auto bug = [](const Draft& d) {
    const bool coincidence = d.base.timing == 0 ? d.faults.size() > 15 : (d.base.timing + d.faults.size()) % 5 == 0;
    return coincidence && duration_of(d, 7) >= 0 ? "met" : "";
  };
  CHECK(Search(bug, {"9s full_disks id=7 on=n2 for=4s"}).small->faults.size() == 1);
}

TEST_CASE("shrinking leaves no fault that has become needless at the very end", "[run]") {
  // Once fault 7 is short, fault 13 can go, and only then fault 12.
  auto bug = [](const Draft& d) {
    auto has = [&](uint64_t id) { return duration_of(d, id) >= 0; };
    const bool supported = has(13) ? has(12) : duration_of(d, 7) == 0;
    return supported && std::ranges::all_of(std::array{1, 2, 3, 4, 5, 7}, has) ? "full" : "";
  };
  std::set<std::string> faults;
  for (int second = 1; const int id : {1, 12, 2, 3, 4, 5, 13, 7})
    faults.insert(fmt::format("{}s full_disks id={} on=n2 for=4s", second++, id));
  CHECK(Search(bug, faults).small->faults.size() == 6);
}
