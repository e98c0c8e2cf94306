// Tests that a run is the same after its case was saved and loaded.
//
//   saved_cases SEEDS SHRUNK OTHER_MNEME EVERY
//
// takes so many seeds of the store, with a short run, in four forms: as the seed draws it, without some of its items,
// in words, and in words with the faults in which its ambushes ended. Then it takes SHRUNK failing runs, each shrunk
// with up to 40 attempts. OTHER_MNEME, the build of another compiler, replays every EVERYth case, too.
#include <fmt/format.h>
#include <unistd.h>

#include <cstdlib>
#include <filesystem>

#include "cmd/sim/case_file.h"
#include "cmd/systems/kv_system.h"
#include "core/base/check.h"
#include "sim/run/shrink.h"

using namespace mneme;

namespace {

sim::RunResult run(const sim::Recipe& recipe) {
  auto result = recipe.system->run(recipe, {});
  CHECK(result.has_value());
  return *result;
}

sim::Recipe without_some(sim::Recipe recipe, const sim::Options& options) {
  const sim::Fate fate(recipe.seed);
  const sim::RunPlan plan = recipe.system->plan(recipe, options).value();
  for (const sim::FaultPtr& fault : plan.faults)
    if (fate.chance(300'000, sim::Choice::kPlan, fault->item, 77)) recipe.edits.faults.insert(fault->item);
  for (const sim::ClientOperation& op : plan.operations)
    if (fate.chance(300'000, sim::Choice::kOperation, op.client, op.nth, 77))
      recipe.edits.operations.insert({op.client, op.nth});
  return recipe;
}

sim::Recipe short_recipe(const cmd::Harness& harness, uint64_t seed) {
  sim::Recipe recipe = harness.systems.front().recipe(seed);
  CHECK(recipe.options.set("duration", "2000").has_value());
  CHECK(recipe.options.set("operations", "150").has_value());
  return recipe;
}

// Nothing: the seed passes, although the cluster has hardly any time to recover.
std::optional<sim::Shrunk> shrunk_failure(sim::Recipe recipe) {
  CHECK(recipe.options.set("heal_timeout", "1000").has_value());
  const sim::RunResult failed = run(recipe);
  if (failed.verdict != sim::RunVerdict::kFailed) return {};
  int attempts = 0;
  auto run_trials = [&](const sim::Trials& trials) {
    for (size_t nth = 0; nth < trials.count; ++nth) {
      if (++attempts > 40) return false;
      if (!trials.take(nth, recipe.system->run(trials.recipe(nth), {}).value_or(sim::RunResult()))) break;
    }
    return true;
  };
  return sim::shrink(recipe, failed, run_trials, [](sim::PlanSize) {});
}

}  // namespace

int main(int argc, char** argv) {
  CHECK(argc == 5);
  auto number = [&](int i) { return std::strtoull(argv[i], nullptr, 10); };
  const cmd::Harness harness{{cmd::kv_system()}};
  const std::string path = std::filesystem::temp_directory_path() / fmt::format("mneme-saved-{}.case", ::getpid());
  uint64_t cases = 0, passing = 0, wrong = 0;
  auto complain = [&](const sim::Recipe& recipe, std::string_view what) {
    fmt::print("case {}, seed {}: {}\n", cases, recipe.seed, what);
    ++wrong;
  };
  auto save_and_run = [&](const sim::Recipe& recipe) {
    const sim::RunResult result = run(recipe);
    passing += result.verdict == sim::RunVerdict::kPassed;
    CHECK(cmd::save_case(path, {.recipe = recipe}).has_value());
    const auto loaded = cmd::load_case(harness, path);
    if (!loaded || run(loaded->recipe).trace_hash != result.trace_hash)
      complain(recipe, loaded ? "runs differently after it was saved and loaded" : loaded.error().message);
    const std::string replay =
        fmt::format("'{}' replay '{}' | grep -q 'trace hash {:016x}'", argv[3], path, result.trace_hash);
    if (++cases % number(4) == 0 && std::system(replay.c_str()) != 0)
      complain(recipe, "runs differently in the other build");
    return result;
  };

  for (uint64_t seed = 1; seed <= number(1); ++seed) {
    const sim::Recipe drawn = short_recipe(harness, seed);
    const sim::RunResult first = save_and_run(drawn);
    save_and_run(without_some(drawn, drawn.options.expand(sim::Fate(seed)).value()));
    sim::Recipe written = sim::Draft(drawn).recipe();
    if (save_and_run(written).trace_hash != first.trace_hash)
      complain(drawn, "runs differently with its plan in words");
    written.edits.written->faults = {first.struck.begin(), first.struck.end()};
    save_and_run(written);
  }
  for (uint64_t seed = 1, found = 0; found < number(2); ++seed) {
    CHECK(seed < 100 * number(2));
    const auto shrunk = shrunk_failure(short_recipe(harness, seed));
    if (!shrunk) continue;
    ++found;
    if (save_and_run(shrunk->recipe).verdict != sim::RunVerdict::kFailed) complain(shrunk->recipe, "no longer fails");
  }
  std::filesystem::remove(path);
  fmt::print("{} cases, of which {} pass and {} are shrunk: {} wrong\n", cases, passing, number(2), wrong);
  return wrong == 0 ? 0 : 1;
}
