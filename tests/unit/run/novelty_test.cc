// Which situations count as new.
#include "sim/run/novelty.h"

#include <memory>

#include "tests/test.h"

using mneme::sim::Novelty;

TEST_CASE("a situation is new at first sight, and again when it has stayed rare", "[novelty]") {
  constexpr uint64_t kCommon = 1, kRare = 2;
  const auto novelty = std::make_unique<Novelty>();
  auto run_common = [&](uint64_t runs) {
    for (; runs > 0; --runs) {
      novelty->begin_run();
      REQUIRE_FALSE(novelty->meet(kCommon));
    }
  };
  run_common(Novelty::kCountingRuns + 1);
  CHECK(novelty->meet(kRare));
  CHECK_FALSE(novelty->meet(kRare));  // in the same run
  run_common(1);
  CHECK_FALSE(novelty->meet(kRare));
  run_common(2 * Novelty::kRunsPerSighting);
  CHECK(novelty->meet(kRare));
}
