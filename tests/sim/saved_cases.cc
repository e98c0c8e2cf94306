// Tests that a run is the same after its case was saved and loaded.
//
//   saved_cases FIRST LAST
//
// takes each of these seeds of the store, with a short run, in four forms: as the seed draws it, without some of its
// items, in words, and in words with the faults in which its ambushes ended.
#include <fmt/format.h>
#include <unistd.h>

#include <cstdlib>
#include <filesystem>

#include "cmd/case_file.h"
#include "cmd/kv_system.h"
#include "core/base/check.h"
#include "sim/run/draft.h"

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

}  // namespace

int main(int argc, char** argv) {
  CHECK(argc == 3);
  const cmd::Harness harness{{cmd::kv_system()}};
  const std::string path = std::filesystem::temp_directory_path() / fmt::format("mneme-saved-{}.case", ::getpid());
  uint64_t wrong = 0, hashes = 0;
  for (uint64_t seed = std::strtoull(argv[1], nullptr, 10); seed <= std::strtoull(argv[2], nullptr, 10); ++seed) {
    sim::Recipe drawn = harness.systems.front().recipe(seed);
    CHECK(drawn.options.set("duration", "2000").has_value());
    CHECK(drawn.options.set("operations", "150").has_value());
    const sim::Options options = drawn.options.expand(sim::Fate(seed)).value();
    const sim::RunResult first = run(drawn);
    sim::Recipe struck = sim::Draft(drawn).recipe();
    struck.edits.written->faults = {first.struck.begin(), first.struck.end()};
    const sim::Recipe forms[] = {drawn, without_some(drawn, options), sim::Draft(drawn).recipe(), struck};
    for (const sim::Recipe& form : forms) {
      const sim::RunResult result = run(form);
      CHECK(cmd::save_case(path, {.recipe = form, .trace_hash = result.trace_hash}).has_value());
      const auto loaded = cmd::load_case(harness, path);
      hashes = mix(hashes ^ result.trace_hash);
      const auto place = &form - forms;
      if (place == 2 && result.trace_hash != first.trace_hash)
        fmt::print("seed {} runs differently when its plan is in words\n", seed), ++wrong;
      if (loaded && run(loaded->recipe).trace_hash == result.trace_hash) continue;
      fmt::print("seed {}, form {}: {}\n", seed, place + 1,
                 loaded ? "runs differently after it was saved and loaded" : loaded.error().message);
      ++wrong;
    }
  }
  std::filesystem::remove(path);
  fmt::print("{} wrong; all trace hashes together: {:016x}\n", wrong, hashes);
  return wrong == 0 ? 0 : 1;
}
