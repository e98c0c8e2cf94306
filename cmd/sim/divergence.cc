#include "cmd/sim/divergence.h"

#include <fmt/format.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>

#include "cmd/common/child_program.h"
#include "cmd/common/exit_code.h"
#include "cmd/common/messages.h"
#include "cmd/common/program_build.h"
#include "cmd/sim/case_file.h"

namespace mneme::cmd {

int write_hashes(const sim::Recipe& recipe, const std::string& path) {
  std::FILE* file = std::fopen(path.c_str(), "wb");
  if (!file) return kIo;
  sim::RunHooks hooks;
  hooks.after_event = [&](uint64_t, uint64_t hash) { std::fwrite(&hash, sizeof hash, 1, file); };
  auto result = recipe.system->run(recipe, hooks);
  std::fclose(file);
  return result ? kOk : kHarness;
}

std::string find_divergence(const sim::Recipe& recipe, uint64_t seed, const sim::Branches& branches) {
  char directory[] = "/tmp/mneme-diverged-XXXXXX";
  const char* const failed = "  the first event that differs was not found, because the runs could not be repeated\n";
  if (!::mkdtemp(directory)) return failed;
  // Removes the files at the end, except the case if the report names it.
  struct Files {
    const char* directory;
    std::string named;  // The path of the case, if the report names it.
    ~Files() {
      std::error_code ignored;
      for (auto& entry : std::filesystem::directory_iterator(directory, ignored))
        if (entry.path() != named) std::filesystem::remove(entry.path(), ignored);
      if (named.empty()) std::filesystem::remove(directory, ignored);
    }
  } files{directory, {}};
  sim::Recipe one = recipe;
  one.seed = seed;
  one.branches = branches;
  Case c{.recipe = one, .build = program_build()};
  c.recipe.options = *recipe.options.expand(sim::Fate(seed));
  const std::string case_path = fmt::format("{}/{}.case", directory, seed);
  if (!save_case(case_path, c)) return failed;
  auto hash_file = [&](int n) { return fmt::format("{}/{}.hashes", directory, n); };
  for (int attempt = 0; attempt < 3; ++attempt) {
    if (write_hashes(one, hash_file(1)) != kOk) return failed;
    // Use another layout of heap and stack, like the second run in seed_lanes.cc.
    if (!output_of({"/proc/self/exe", "sim-hashes", case_path, hash_file(2)},
                   {"GLIBC_TUNABLES=", "MALLOC_PERTURB_=165", "MNEME_DISPLACEMENT=" + std::string(4096, 'x')}))
      return failed;
    std::ifstream a(hash_file(1), std::ios::binary);
    std::ifstream b(hash_file(2), std::ios::binary);
    for (uint64_t event = 1;; ++event) {
      uint64_t x = 0;
      uint64_t y = 0;
      const bool more_a = static_cast<bool>(a.read(reinterpret_cast<char*>(&x), 8));
      const bool more_b = static_cast<bool>(b.read(reinterpret_cast<char*>(&y), 8));
      if (!more_a && !more_b) break;
      if (x == y && more_a == more_b) continue;
      files.named = case_path;
      return fmt::format(
          "  the first event that differs is number {}; to see the events around it, run\n  {} replay {} --break {}\n",
          event, program, case_path, event);
    }
  }
  return "  three more pairs of runs did not differ: the cause is outside of what the seed controls\n";
}

}  // namespace mneme::cmd
