// The oracles for any system, and faults in gaps: each finds its bug in a small system, and nothing without the bug.
#include "sim/run/oracles.h"

#include <set>

#include "tests/test.h"

using namespace mneme;
using namespace mneme::sim;

namespace {

enum Bug { kNone, kNoSync, kLateSync, kStaleRead, kDiverges, kStuck, kLeak, kOverflow, kEarlyMark };

// Each server counts to 3 by the length of a file, and then is idle.
struct Counting final : System {
  static constexpr OptionSpec kOptions[] = {option("bug", 0, 9, 0, 0, "a Bug"),
                                            option("failed_syncs", 0, 0, 0, 0, "not survived")};

  void build(Builder& b) override {
    oracles.emplace(b);
    bug = b.option("bug");
    b.servers("s", 2, [this](Env& env, uint32_t number) { return count(env, number); });
    b.clients("c", 1, [this, &b](Env& env, uint32_t) -> Result<void> {
      oracles->attempted("read", true);
      oracles->wrote("k", 2);
      while (b.world().now() < b.faults_end()) env.clock.sleep_for(env.scheduler, 1s);
      oracles->read("k", bug == kStaleRead ? 1 : 2);
      oracles->attempted("read", bug != kStuck);
      return {};
    });
  }

  Result<void> count(Env& env, uint32_t number) {
    if (bug == kEarlyMark) TRY(mark_first_start(env));
    auto opened = env.disk.open("count", env::OpenMode::kReadWrite);
    const auto file = TRY(opened ? std::move(opened) : env.disk.open("count", env::OpenMode::kCreate));
    TRY(env.disk.sync_dir(""));
    uint64_t count = TRY(file->size());
    oracles->recovered([&](const std::string&) { return count; });
    oracles->uses("buffers", bug == kOverflow ? 5 : 4, 4);
    for (; count < 3; ++count) {
      oracles->has_state(count);
      env.clock.sleep_for(env.scheduler, 5s);
      TRY(file->write(count, as_bytes(std::string_view("x"))));
      if (bug == kLateSync) oracles->acknowledged("count", count + 1);
      if (bug != kNoSync) TRY(file->sync());
      oracles->acknowledged("count", count + 1);
    }
    oracles->has_state(bug == kDiverges ? count + number : count);
    oracles->uses("buffers", bug == kLeak ? 1 : 0, 4);
    for (;;) env.clock.sleep_for(env.scheduler, 1h);
  }

  // Records that the file `count` exists, before it is created.
  Result<void> mark_first_start(Env& env) {
    if (!env.disk.open("mark", env::OpenMode::kReadWrite)) {
      TRY(env.disk.open("mark", env::OpenMode::kCreate));
      return env.disk.sync_dir("");
    }
    oracles->uses("lost files", env.disk.open("count", env::OpenMode::kReadWrite) ? 0 : 1, 0);
    return {};
  }

  Verdict judge() override { return Verdict::holds(); }

  std::optional<Oracles> oracles;
  int64_t bug = kNone;
};

// The properties that 100 seeds violate.
std::multiset<std::string> violations(Bug bug, int64_t gap_ambushes = 0, int64_t start_ambushes = 0) {
  static const SystemKind kSystem = sim::system<Counting>("counting");
  std::multiset<std::string> found;
  for (uint64_t seed = 1; seed <= 100; ++seed) {
    Recipe recipe = kSystem.recipe(seed);
    recipe.options.fix("bug", bug);
    recipe.options.fix("gap_ambushes", gap_ambushes);
    recipe.options.fix("start_ambushes", start_ambushes);
    const RunResult result = kSystem.run(recipe, {}).value();
    if (result.verdict != RunVerdict::kPassed) found.insert(result.property);
  }
  return found;
}

}  // namespace

TEST_CASE("the oracles for any system accept a correct one", "[oracles]") { CHECK(violations(kNone, 300, 40).empty()); }

TEST_CASE("each oracle for any system finds its bug, and no other oracle does", "[oracles]") {
  for (const auto& [bug, property] : {std::pair(kNoSync, "durability"),
                                      {kStaleRead, "monotonic reads"},
                                      {kDiverges, "convergence"},
                                      {kStuck, "progress"},
                                      {kLeak, "resources"},
                                      {kOverflow, "resources"}}) {
    INFO(property);
    const auto found = violations(bug);
    CHECK(found.size() >= 20);
    CHECK(found.count(property) == found.size());
  }
}

TEST_CASE("gap ambushes strike between a write and its sync, which faults at random times miss", "[oracles]") {
  CHECK(violations(kLateSync, 0).size() <= 3);
  CHECK(violations(kLateSync, 300).size() >= 10);
}

TEST_CASE("start ambushes interrupt a first start, which all other faults spare", "[oracles]") {
  CHECK(violations(kEarlyMark, 300, 0).empty());
  CHECK(violations(kEarlyMark, 0, 40).size() >= 10);
}
