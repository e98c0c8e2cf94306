// Tests silent rollback: a disk returns to an earlier state, and its node cannot notice.
//
// Within the limit that sim/store/faults/rollback.cc states, the faults do no harm, so the oracles must find nothing.
// Without the limit, acknowledged writes or votes get lost, and the oracles must find that.
#include "sim/store/run.h"
#include "tests/test.h"

using namespace mneme;
using namespace mneme::sim;

namespace {

constexpr const char* kRollbackFaults[] = {"old_copies", "lying_disks", "lost_writes", "misdirected_writes"};
constexpr int kEnoughRollbacks = 6;  // are counted; a trace makes a run several times as slow

// Counts the disks that return to an earlier state, by their lines in the trace.
struct RollbackCounter final : Recorder {
  void line(WorldTime, uint32_t, env::Level, std::string_view, std::string_view text) override {
    rollbacks += text.starts_with("the disk returns to an earlier state");
  }
  int rollbacks = 0;
};

struct Summary {
  int passed = 0;
  int rollbacks = 0;
  std::string violated;  // name of the property that the failed run violated; empty: no run failed
};

// Simulates seeds 1 to `seeds`, each with three nodes, 20 faults of the kind `fault` and 6 partitions. Stops after the
// first run that fails. `limit`: "kept" or "lifted".
Summary run_seeds(const char* fault, const char* limit, uint64_t seeds) {
  Summary summary;
  for (uint64_t seed = 1; seed <= seeds && summary.violated.empty(); ++seed) {
    Recipe recipe = kv_recipe(seed);
    for (auto [name, value] : {std::pair(fault, "20"),
                               {"limit", limit},
                               {"nodes", "3"},
                               {"duration", "10 s"},
                               {"operations", "1000"},
                               {"partitions", "6"},
                               {"wipes", "0"},
                               {"tail_rots", "0"},
                               {"rots", "0"},
                               {"read_errors", "0"}})
      REQUIRE(recipe.options.set(name, value).has_value());
    RollbackCounter counter;
    const auto result = run_kv(recipe, {.recorder = summary.rollbacks < kEnoughRollbacks ? &counter : nullptr});
    REQUIRE(result.has_value());
    summary.rollbacks += counter.rollbacks;
    summary.passed += result->verdict == RunVerdict::kPassed;
    if (result->verdict == RunVerdict::kFailed) summary.violated = result->property;
  }
  return summary;
}

}  // namespace

TEST_CASE("silent rollback within its limit violates no property", "[scenarios]") {
  for (const char* fault : kRollbackFaults) {
    INFO(fault);
    const Summary summary = run_seeds(fault, "kept", 18);
    CHECK(summary.violated == "");
    CHECK(summary.passed == 18);
    CHECK(summary.rollbacks >= kEnoughRollbacks);  // a fault is cancelled if the limit does not allow it in time
  }
}

TEST_CASE("silent rollback without the limit violates a property, and the run fails", "[scenarios]") {
  for (const char* fault : kRollbackFaults) {
    INFO(fault);
    CHECK(run_seeds(fault, "lifted", 300).violated != "");
  }
}
