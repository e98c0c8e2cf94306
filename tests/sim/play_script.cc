// Plays named scripts of sim/store/scripts. ctest has a test for each.
//
//   play_script [FILE [NAME [SEEDS]]]    FILE: the beginning of a path, such as commands/lists; an empty NAME is any
//
// FILE may also be any file with scripts, such as those of tests/golden/scripts.
#include <fmt/format.h>

#include <filesystem>
#include <fstream>
#include <sstream>

#include "sim/store/model/words.h"
#include "sim/store/scripts/scripts.h"

using namespace mneme::sim;

int main(int count, char** arguments) try {
  auto argument = [&](int at, const char* otherwise) {
    return std::string_view(at < count ? arguments[at] : otherwise);
  };
  std::ostringstream text;
  std::vector<Script> of_file;
  if (std::filesystem::is_regular_file(argument(1, ""))) {
    text << arguments[1] << '\n' << std::ifstream(arguments[1]).rdbuf();
    add_scripts_of_file(text.view(), of_file);
  }
  size_t played = 0;
  size_t failed = 0;
  for (const Script& script : of_file.empty() ? built_in_scripts() : of_file) {
    if (!script.file.starts_with(argument(1, "")) || (!argument(2, "").empty() && script.name() != argument(2, "")))
      continue;
    ++played;
    // Four seeds have both standard clusters, each with real and with small limits of storage.
    for (uint64_t seed = 1; seed <= leading_number(argument(3, "4")); ++seed)
      if (const auto finding = play_script(script, seed).finding) {
        fmt::print("{}FAIL with seed {}: {}\n", finding->account, seed, finding->summary);
        ++failed;
        break;
      }
  }
  fmt::print("{} of {} scripts passed\n", played - failed, played);
  return played > 0 && failed == 0 ? 0 : 1;
} catch (const std::exception& error) {
  std::puts(error.what());
  return 1;
}
