// Operations in calm stretches must mostly succeed, and promptly.
#include "sim/store/oracles/service.h"

#include "sim/store/faults/swarm.h"
#include "sim/world/world.h"
#include "tests/test.h"

using namespace mneme;
using namespace mneme::sim;

namespace {

// Judges a run of 30 s with trouble in its first 10 s. One operation begins every 100 ms; those from `from_ms` to
// `to_ms` have this outcome and latency.
bool is_accepted(int from_ms, int to_ms, ClientOutcome outcome, int latency_ms) {
  KvOptions options;
  for (size_t i = 0; i < options.table().size(); ++i) options.fix(options.table()[i].name, options.table()[i].benign());
  options.fix(KvOption::timed, 1);
  World world(1, {}, nullptr);
  KvService service(world, options);
  std::vector<OpRecord> records;
  world.run([&] {
    for (int ms = 0; ms < 30'000; ms += 100, world.sleep_for(100 * kMillisecond)) {
      service.sample(ms < 10'000);
      const bool chosen = from_ms <= ms && ms < to_ms;
      records.push_back({.client = 1,
                         .args = {"SET", "k0", "v"},
                         .called = world.now(),
                         .returned = world.now() + (chosen ? latency_ms : 1) * kMillisecond,
                         .outcome = chosen ? outcome : ClientOutcome::kOk});
    }
  });
  return !service.judge_calm(records);
}

}  // namespace

TEST_CASE("operations may fail during trouble, soon after it, and now and then", "[scenarios]") {
  CHECK(is_accepted(0, 15'000, ClientOutcome::kUnknown, 300));
  CHECK(is_accepted(20'000, 21'000, ClientOutcome::kUnknown, 300));
}

TEST_CASE("many unknown, refused or slow operations in a calm stretch are a violation", "[scenarios]") {
  CHECK_FALSE(is_accepted(20'000, 28'000, ClientOutcome::kUnknown, 1));
  CHECK_FALSE(is_accepted(20'000, 28'000, ClientOutcome::kFailed, 1));
  CHECK_FALSE(is_accepted(20'000, 28'000, ClientOutcome::kOk, 280));
}
