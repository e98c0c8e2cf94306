// Fuzz target for the reader of case files, with the store's options, faults and operations: no input crashes it, an
// error names the file and a cause, and an accepted case survives writing and reading.
#include "sim/faults/words.h"
#include "tests/fuzz/store_files.h"

using namespace mneme;
using namespace mneme::cmd;
using fuzz::require;

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  // Without the line break, the reader would print a warning for many inputs.
  const std::string path = fuzz::file_with(std::string(data, data + size) + "\n");
  const Result<Case> loaded = load_case(fuzz::store_harness(), path);
  if (!loaded) {
    fuzz::require_file_and_cause(loaded.error(), path);
    return 0;
  }
  const Case again = fuzz::written_and_read(*loaded);
  require(again.recipe.world_seed() == loaded->recipe.world_seed(), "writing keeps the seed and the timing");
  require(to_text(again) == to_text(*loaded), "a case that was read back is written as the same text");
  return 0;
}

std::vector<std::string> fuzz_corpus() {
  const std::string head = "# mneme case\nformat = 2\nsystem = \"kv\"\nscenario = \"kv\"\nseed = 11\n";
  const std::string end = "# end of the case\n";
  std::vector<std::string> inputs = {
      "format = 1\nseed = 18446744073709551615\n[options]\nnodes = 3\nheartbeat = \"100 ms\"\n",
      head + "timing = \"9223372036854775808\"\n" + end,  // too large for a number of TOML
      head + R"(build = "a \"b\""
property = "liveness"
trace_hash = "3e6035e86d6c4620"
timing = 1215
branches = ["n3:election_won:28.4s:2"]
judge = "black box"
[remove]
faults = [1003]
operations = ["3.17"]
)" + end,
      head + R"(shrunk_from = [32, 1386]
cpu_ms = 13
faults = 2
operations = 2
end = "5258ms"
[options]
nodes = 4
[plan]
clients = ["c1 retrying"]
faults = ["1.6s kills id=1000 on=n2 for=2.076s then_power_loss=yes", "4.1s clock_drifts on=n3 for=2.6s ppm=39993"]
operations = ["2.9s c1.17 SET k2 group=15", "2.9s c1.18 GET k2 group=15"]
)" + end};
  // Parts of the plans of some seeds, for the words of more kinds of fault and operation.
  const sim::SystemKind& store = fuzz::store_harness().systems.front();
  for (uint64_t seed = 1; seed <= 6; ++seed) {
    Case c{.recipe = store.recipe(seed)};
    c.recipe.options = *c.recipe.options.expand(sim::Fate(seed));
    const sim::RunPlan plan = *store.plan(c.recipe, c.recipe.options);
    sim::WrittenPlan& written = c.recipe.edits.written.emplace();
    written.clients.insert(plan.clients.begin(), plan.clients.end());
    for (size_t i = 0; i < plan.faults.size(); i += 4) written.faults.insert(sim::words_of(*plan.faults[i]));
    for (size_t i = 0; i < plan.operations.size(); i += 1 + plan.operations.size() / 8)
      written.operations.insert("1s " + plan.operations[i].words);
    inputs.push_back(to_text(c));
  }
  for (const std::string& input : inputs)
    require(load_case(fuzz::store_harness(), fuzz::file_with(input)).has_value(), "the corpus has only valid cases");
  return inputs;
}
