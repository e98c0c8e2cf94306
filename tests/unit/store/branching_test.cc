// A branch is the same as its run up to its event, and its recipe replays it.
#include "sim/run/branching.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <set>

#include "core/store/probes.h"
#include "sim/store/faults/faults.h"
#include "sim/store/run.h"
#include "tests/test.h"
#include "tests/unit/store/plans.h"

using namespace mneme;
using namespace mneme::sim;

namespace {

constexpr uint64_t kSeedsWithPlaces[] = {1, 2, 3, 4, 5, 7};  // seed 6 has no leader until its faults end

// The trace of a run: the hash after each event, and the faults.
struct Seen final : Recorder {
  void line(WorldTime at, uint32_t, env::Level, std::string_view area, std::string_view text) override {
    if (area == "fault") faults.emplace_back(hashes.size(), fmt::format("{} {}", at, text));
    if (area == "world" && text.starts_with("branch ")) branched.emplace_back(hashes.size(), at);
  }
  std::vector<uint64_t> hashes;
  std::vector<std::pair<uint64_t, std::string>> faults;  // (events before it, text)
  std::vector<std::pair<uint64_t, WorldTime>> branched;  // (event, time) of the branches taken
  RunResult result;
};

Recipe recipe_of(uint64_t seed, Branches branches = {}) {
  Recipe recipe = kv_recipe(seed);
  recipe.branches = std::move(branches);
  for (auto [name, value] : {std::pair{"duration", "8 s"}, {"operations", "300"}, {"power_losses", "8"}})
    REQUIRE(recipe.options.set(name, value).has_value());
  return recipe;
}

Seen run(const Recipe& recipe, decltype(RunHooks::branch) branch = {}) {
  Seen seen;
  RunHooks hooks{.recorder = &seen, .branch = std::move(branch)};
  hooks.after_event = [&](uint64_t number, uint64_t hash) {
    seen.hashes.push_back(hash);
    REQUIRE(number == seen.hashes.size());
  };
  auto result = run_kv(recipe, hooks);
  REQUIRE(result.has_value());
  seen.result = *result;
  return seen;
}

// The number of events after which two runs are still the same.
uint64_t shared(const Seen& a, const Seen& b) {
  const auto parted = std::mismatch(a.hashes.begin(), a.hashes.end(), b.hashes.begin(), b.hashes.end());
  return static_cast<uint64_t>(parted.first - a.hashes.begin());
}

// The places at which a run offers branches.
Branches places_of(const Recipe& recipe) {
  Branches places;
  run(recipe, [&](const Branch& place, std::span<const Probe>) { return places.push_back(place), uint64_t{0}; });
  REQUIRE(places.size() > 1);
  return places;
}

Branch nth(Branch place, uint64_t number) { return place.nth = number, place; }

}  // namespace

TEST_CASE("a branch is its run up to its event and another one from then on, in each of its ways", "[scenarios]") {
  for (uint64_t seed = 1; seed <= 3; ++seed) {
    const Seen whole = run(recipe_of(seed));
    const Branch place = places_of(recipe_of(seed))[1];
    INFO("seed " << seed << ", " << to_text({place}));
    const Seen first = run(recipe_of(seed, {nth(place, 1)}));
    const Seen second = run(recipe_of(seed, {nth(place, 2)}));
    const uint64_t event = first.branched.at(0).first;
    CHECK(shared(whole, first) == event);
    CHECK(shared(whole, second) == event);
    CHECK(shared(first, second) == event);
    CHECK(run(recipe_of(seed, {nth(place, 1)})).hashes == first.hashes);

    const Branch later = places_of(recipe_of(seed, {nth(place, 1)})).back();
    const Seen twice = run(recipe_of(seed, {nth(place, 1), nth(later, 1)}));
    CHECK(shared(first, twice) == twice.branched.at(1).first);
  }
}

TEST_CASE("a branch keeps its place if earlier operations are left out", "[scenarios]") {
  size_t kept = 0;
  for (const uint64_t seed : kSeedsWithPlaces) {
    Recipe recipe = recipe_of(seed, {nth(places_of(recipe_of(seed)).back(), 1)});
    const auto [event, at] = run(recipe).branched.at(0);
    recipe.edits.operations = {{0, 0}, {1, 0}};
    for (const auto& [new_event, new_at] : run(recipe).branched)
      kept += new_event != event && std::abs(new_at - at) < Branch::kWindowNs;
  }
  CHECK(kept >= 2);  // in the other runs, the number of events stays, or the run takes another course
}

TEST_CASE("a branch draws the faults that are to come anew and leaves those that were", "[scenarios]") {
  const Seen whole = run(recipe_of(4));
  const Branches places = places_of(recipe_of(4));
  const auto place = std::ranges::find_if(places, [](const Branch& one) { return one.window >= 15; });
  REQUIRE(place != places.end());
  const Seen branch = run(recipe_of(4, {nth(*place, 1)}));
  const uint64_t event = branch.branched.at(0).first;
  REQUIRE(whole.faults.front().first < event);
  auto before = [&](auto faults) {
    std::erase_if(faults, [&](auto& fault) { return fault.first >= event; });
    return faults;
  };
  auto after = [&](auto faults) {
    std::erase_if(faults, [&](auto& fault) { return fault.first < event; });
    return faults;
  };
  CHECK(before(whole.faults) == before(branch.faults));
  REQUIRE(after(whole.faults).size() > 2);
  REQUIRE(after(branch.faults).size() > 2);
  size_t kept = 0;
  for (auto& fault : after(branch.faults)) kept += std::ranges::count(whole.faults, fault);
  CHECK(kept == 0);
}

TEST_CASE("faults drawn anew damage no disk that the plan keeps whole, and half of the branches are struck soon",
          "[scenarios]") {
  KvOptions options;
  for (const char* kind : {"rots", "read_errors"}) REQUIRE(options.set(kind, "20").has_value());
  constexpr WorldTime kNow = 12'345'678'901;
  size_t struck = 0;
  for (uint64_t seed = 1; seed <= 40; ++seed) {
    const Options drawn = *options.expand(Fate(seed));
    const Plan plan = make_plan(Fate(seed), drawn, {}).value();
    auto redraw = [&](const PlanEdits& removed) {
      return draw_branch_faults(kv_fault_kinds(), Fate(seed + 100), drawn, fault_targets(drawn, plan.damageable),
                                removed, kNow);
    };
    std::vector<FaultPtr> redrawn = redraw({});
    CHECK(lines_of(redrawn) != lines_of(plan.faults));
    CHECK(std::ranges::is_sorted(redrawn, {}, &Fault::at));
    for (const FaultPtr& fault : redrawn)
      if (fault->text().starts_with("bit rot") || fault->text().starts_with("unreadable"))
        CHECK((plan.damageable >> fault->server & 1) == 1);
    const auto strike = std::ranges::find(redrawn, kBranchStrike, &Fault::item);
    if (strike == redrawn.end()) continue;
    ++struck;
    CHECK_FALSE((*strike)->text().starts_with("ambush"));
    CHECK((*strike)->at > kNow);
    CHECK((*strike)->at <= kNow + 50 * kMillisecond + 1);
    redrawn.erase(strike);
    CHECK(lines_of(redraw({.faults = {kBranchStrike}})) == lines_of(redrawn));
  }
  CHECK(struck > 10);
  CHECK(struck < 30);
}

TEST_CASE("a run that branches where it is asked does what the recipe of the branch does", "[scenarios]") {
  size_t branched = 0;
  for (const uint64_t seed : kSeedsWithPlaces) {
    std::map<Branch, std::vector<Probe>> asked;
    const Seen whole = run(recipe_of(seed), [&](const Branch& place, std::span<const Probe> first) -> uint64_t {
      asked[place].assign(first.begin(), first.end());
      return 0;
    });
    CHECK(whole.hashes == run(recipe_of(seed)).hashes);  // the hook does not change the run
    std::set<Probe> reached;
    for (auto& [place, first] : asked)
      for (Probe probe : first) CHECK(reached.insert(probe).second);
    REQUIRE(asked.size() > 1);

    const Branch at = std::next(asked.begin(), static_cast<ptrdiff_t>(asked.size() / 2))->first;
    INFO("seed " << seed << ", " << to_text({at}));
    Branches taken;
    const Seen branch = run(recipe_of(seed), [&](const Branch& place, std::span<const Probe>) -> uint64_t {
      if (place != at) return 0;
      taken.push_back(nth(place, 3));
      return 3;
    });
    CHECK(taken == Branches{nth(at, 3)});
    CHECK(branch.hashes == run(recipe_of(seed, taken)).hashes);
    branched += branch.branched.size();
  }
  CHECK(branched == 6);
}

TEST_CASE("branches are written and read", "[scenarios]") {
  const Branches branches = {{7, "n1", "vote_given", 1}, {284, "r2", branch_word("lease ended"), 2}};
  CHECK(to_text(branches) == "n1:vote_given:0.7s:1 r2:lease_ended:28.4s:2");
  Branches read;
  for (const Branch& branch : branches) REQUIRE(add_branch(read, to_text({branch})).has_value());
  CHECK(read == branches);
  for (const char* wrong :
       {"", "7.1", "n1:p:7.0s", "n1:p:7.0s:0", ":p:7.0s:1", "n1::7.0s:1", "n1:p:7s:1", "n1:p:7.25s:1", "n1:p:-7.0s:1",
        "n1:p:7.0s:1 ", "n1:p/q:7.0s:1", "n1:p:18446744073709551616.0s:1"}) {
    INFO(wrong);
    Branches none;
    CHECK_FALSE(add_branch(none, wrong).has_value());
    CHECK(none.empty());
  }
  Branches some = {{70, "n1", "p", 1}};
  CHECK_FALSE(add_branch(some, "n1:p:6.9s:1").has_value());
  CHECK(add_branch(some, "n1:p:7.0s:1").has_value());
}

TEST_CASE("energy is spent on rare moments, more on rarer ones, and never more than there is", "[scenarios]") {
  auto worth = [](std::vector<Probe> first) { return Energy(1000).spend(first); };
  const uint64_t rare = worth({Probe::suspect_restored_by_leader});
  CHECK(worth({Probe::election_won, Probe::vote_given}) == 0);
  CHECK(worth({}) == 0);
  CHECK(rare > 0);
  CHECK(worth({Probe::snapshot_over_diverged_log}) > rare);
  CHECK(worth({Probe::election_won, Probe::suspect_restored_by_leader}) == rare);

  Energy energy(rare + 1);
  const std::vector<Probe> first = {Probe::suspect_restored_by_leader};
  CHECK(energy.spend(first) == rare);
  CHECK(energy.spend(first) == 1);
  CHECK(energy.spend(first) == 0);
  CHECK(Energy(0).spend(first) == 0);
}
