// Fuzz target for the reader of scenario files, with the store's options: no input crashes it, and an error names the
// file and a cause. If a scenario is accepted, a seed draws valid options from it, and a case file keeps them.
#include <fmt/format.h>

#include <map>

#include "tests/fuzz/store_files.h"

using namespace mneme;
using namespace mneme::cmd;
using fuzz::require;

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string path = fuzz::file_with(std::string(data, data + size));
  const Result<Scenario> scenario = load_scenario(fuzz::store_harness(), path);
  if (!scenario) {
    fuzz::require_file_and_cause(scenario.error(), path);
    return 0;
  }
  Case c{.recipe = scenario->system->recipe(size)};
  const Result<sim::Options> drawn = scenario->options.expand(sim::Fate(c.recipe.seed));
  if (!drawn) std::fprintf(stderr, "seed %zu: %s\n", size, drawn.error().message.c_str());
  require(drawn.has_value(), "the options of an accepted scenario contradict each other for no seed");
  c.recipe.options = *drawn;
  require(fuzz::written_and_read(c).recipe.options.text() == drawn->text(), "a case file keeps the options");
  return 0;
}

std::vector<std::string> fuzz_corpus() {
  std::vector<std::string> inputs = {
      "what = \"one line\"\nsystem = \"kv\"\n[cluster]\nnodes = [3, 5]\nheartbeat = \"100 ms\"\n",
      "extends = \"five\"  # a comment\n[cluster]\nsegment = [\"64 KiB\", \"1mb\"]\nleases = 1\nlease = [70, 100]\n",
      "[workload]\nduration = \"1m30s\"\nmix_get = \"40..80\"\n[faults]\nregime = [\"recoverable\", "
      "\"unrestricted\"]\n",
  };
  // One input per section, with the range that each of its options has by default.
  const sim::OptionTable& table = *fuzz::store_harness().systems.front().options;
  std::map<std::string, std::string> sections;
  for (size_t i = 0; i < table.size(); ++i) {
    const sim::OptionSpec& spec = table[i];
    sections[std::string(spec.section)] +=
        fmt::format("{} = [\"{}\", \"{}\"]\n", spec.name, spec.text(spec.from), spec.text(spec.to));
  }
  for (const auto& [name, lines] : sections) inputs.push_back(fmt::format("[{}]\n{}", name, lines));
  for (const std::string& input : inputs)
    require(load_scenario(fuzz::store_harness(), fuzz::file_with(input)).has_value(),
            "the corpus has only valid scenarios");
  inputs.emplace_back("extends = \"cycle\"\n");
  return inputs;
}
