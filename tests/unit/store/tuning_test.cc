// Tests that the fields of Tuning are treated as their kinds demand.
#include <bit>
#include <fstream>
#include <sstream>

#include "sim/store/plan/limits.h"
#include "tests/test.h"

using namespace mneme;

namespace {

// A line for each field that is not Local, with its kind, name and value.
std::string shared_fields_of(const Tuning& tuning) {
  const auto values = std::bit_cast<std::array<uint64_t, sizeof(Tuning) / 8>>(tuning);
  std::ifstream header(MNEME_SOURCE_DIR "/core/store/tuning.h");
  std::string lines;
  size_t fields = 0;
  for (std::string word, name; header >> word;) {
    const std::string kind = word.substr(0, word.find('<'));
    if (kind == word || (kind != "Local" && kind != "Replicated" && kind != "Format")) continue;
    header >> name;
    const uint64_t value = values.at(fields++);
    if (kind != "Local") lines += fmt::format("{} {} {}\n", kind, name, value);
  }
  INFO("each field of Tuning must be Local, Replicated or Format");
  REQUIRE(fields == values.size());
  return lines;
}

}  // namespace

TEST_CASE("the bounds that logs and files depend on keep their released values", "[tuning]") {
  std::stringstream released;
  released << std::ifstream(MNEME_SOURCE_DIR "/tests/golden/tuning.txt").rdbuf();
  CHECK(shared_fields_of({}) == released.str());
}

TEST_CASE("the nodes of a simulated cluster differ only in local bounds", "[tuning]") {
  const Tuning small = sim::with_small_storage({}, sim::Fate(1));
  for (uint32_t machine = 1; machine <= 5; ++machine)
    CHECK(shared_fields_of(sim::varied_for_node(small, machine)) == shared_fields_of(small));
}
