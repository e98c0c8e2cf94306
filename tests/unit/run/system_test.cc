// Probes that a system names: runs count them, branch at them, and faults wait for them.
#include "sim/run/system.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/store/probes.h"
#include "tests/test.h"

using namespace mneme;
using namespace mneme::sim;

namespace {

struct Ticker : System {
  static constexpr OptionSpec kOptions[] = {option("servers", 1, 9, 3, 3, "servers that tick")};

  void build(Builder& b) override {
    b.servers("s", b.option("servers"), [](Env& env, uint32_t) -> Result<void> {
      for (int tick = 1;; ++tick) {
        env.clock.sleep_for(env.scheduler, 10ms);
        if (tick % 50 == 0) env.trace.reached(named_probe<"many ticks">);
        if (tick < 0) env.trace.reached(named_probe<"clock runs backwards">);
      }
    });
    b.clients("c", 1, [&b](Env& env, uint32_t) -> Result<void> {
      while (b.world().now() < b.faults_end()) env.clock.sleep_for(env.scheduler, 100ms);
      return {};
    });
  }
  Verdict judge() override { return Verdict::holds(); }
};

struct DiesWithoutPower final : Ticker {
  static constexpr OptionSpec kOptions[] = {option("servers", 1, 9, 3, 3, "servers that tick"),
                                            option("power_losses", 0, 0, 0, 0, "not survived"),
                                            option("blackouts", 0, 0, 0, 0, "not survived")};
};

struct NeedsMajority final : Ticker {
  static constexpr OptionSpec kOptions[] = {option("servers", 1, 9, 3, 3, "servers that tick"),
                                            option("blackouts", 0, 0, 0, 0, "not survived")};
};

struct Described final : Ticker {
  std::string role_of(uint32_t server) const override { return fmt::format("ticks as number {}", server); }
};

struct ViolatedAfterOneSecond final : Ticker {
  void build(Builder& b) override {
    Ticker::build(b);
    b.clients("reporter", 1, [&b](Env& env, uint32_t) -> Result<void> {
      env.clock.sleep_for(env.scheduler, 1s);
      b.violated("test", "a second has passed");
      return {};
    });
  }
};

// s2 connects to s1 every few milliseconds, and counts the connections that take long.
struct Connecting final : Ticker {
  void build(Builder& b) override {
    b.servers("s", 2, [](Env& env, uint32_t number) -> Result<void> {
      const env::Address address{"s1", 1};
      if (number == 1) {
        const auto listener = TRY(env.network.listen(address));
        for (;;) TRY(listener->accept());
      }
      for (;;) {
        const Instant begin = env.clock.now();
        if (env.network.connect(address)) delayed += env.clock.now() - begin > 10ms;
        env.clock.sleep_for(env.scheduler, 5ms);
      }
    });
    b.clients("c", 1, [&b](Env& env, uint32_t) -> Result<void> {
      while (b.world().now() < b.faults_end()) env.clock.sleep_for(env.scheduler, 100ms);
      return {};
    });
  }
  static inline uint64_t delayed = 0;  // in all runs
};

struct Seen final : Recorder {
  void line(WorldTime at, uint32_t, env::Level, std::string_view area, std::string_view text) override {
    if (area == "fault") faults.push_back(fmt::format("{} {}", at, text));
    over += text.starts_with("over: ");
  }
  std::vector<std::string> faults;
  int over = 0;  // faults that the trace says are over
  RunResult result;
};

Seen run(const Recipe& recipe, decltype(RunHooks::branch) branch = {}) {
  Seen seen;
  auto result = recipe.system->run(recipe, {.recorder = &seen, .branch = std::move(branch)});
  REQUIRE(result.has_value());
  CHECK(result->verdict == RunVerdict::kPassed);
  seen.result = *result;
  return seen;
}

// A recipe whose only faults are 40 of one kind, which is the name of an option.
Recipe only(const char* faults, const SystemKind& system, uint64_t seed) {
  Recipe recipe = system.recipe(seed);
  const OptionTable& table = *system.options;
  for (size_t i = 0; i < table.size(); ++i)
    if (table[i].section == "faults" && table[i].lowest == 0) REQUIRE(recipe.options.set(table[i].name, "0"));
  REQUIRE(recipe.options.set(faults, "40"));
  return recipe;
}

}  // namespace

TEST_CASE("named probes are listed by name, even those that no run reaches", "[run]") {
  std::vector<std::string_view> names;
  for (Probe probe : named_probes()) names.push_back(name_of(probe));
  CHECK(names == std::vector<std::string_view>{"clock runs backwards", "many ticks"});
  CHECK(name_of(Probe::election_won) == "election_won");
}

TEST_CASE("a run counts named probes and branches at the first time, and the recipe repeats the branch", "[run]") {
  const SystemKind ticker = sim::system<Ticker>("ticker");
  for (uint64_t seed = 1; seed <= 5; ++seed) {
    INFO("seed " << seed);
    Recipe recipe = ticker.recipe(seed);
    const Seen whole = run(recipe);
    CHECK(whole.result.probes[static_cast<size_t>(named_probe<"many ticks">)] > 3);
    CHECK(whole.result.probes[static_cast<size_t>(named_probe<"clock runs backwards">)] == 0);

    Branches taken;
    const Seen branch = run(recipe, [&](const Branch& place, std::span<const Probe> first) -> uint64_t {
      CHECK(std::ranges::equal(first, std::vector{named_probe<"many ticks">}));
      taken.emplace_back(place).nth = 2;
      return 2;
    });
    REQUIRE(taken.size() == 1);
    recipe.branches = taken;
    CHECK(branch.faults != whole.faults);
    const Seen again = run(recipe);
    CHECK(again.faults == branch.faults);
    CHECK(again.result.trace_hash == branch.result.trace_hash);
  }
}

TEST_CASE("faults strike when a server reaches a named probe, but only those that the system survives", "[run]") {
  const SystemKind ticker = sim::system<Ticker>("ticker");
  const SystemKind dies = sim::system<DiesWithoutPower>("dies");
  auto cuts_power = [](const std::string& fault) { return fault.find("power") != fault.npos; };
  const Seen all = run(only("ambushes", ticker, 1));
  CHECK(all.result.faults > 0);
  CHECK(std::ranges::any_of(all.faults, cuts_power));
  const Seen survived = run(only("ambushes", dies, 1));
  CHECK(survived.result.faults > 0);
  CHECK(std::ranges::none_of(survived.faults, cuts_power));

  const SystemKind needs_majority = sim::system<NeedsMajority>("needs majority");
  const Seen minority = run(only("ambushes", needs_majority, 1));
  CHECK(std::ranges::any_of(minority.faults, cuts_power));
  CHECK(std::ranges::none_of(minority.faults, [](const std::string& fault) {
    return fault.find("all others") != fault.npos || fault.find("all servers") != fault.npos;
  }));
}

TEST_CASE("a kill cuts the power too only if the system survives that", "[run]") {
  auto cuts_power = [](const std::string& fault) { return fault.find("power") != fault.npos; };
  CHECK(std::ranges::any_of(run(only("kills", sim::system<Ticker>("ticker"), 1)).faults, cuts_power));
  const Seen killed = run(only("kills", sim::system<DiesWithoutPower>("dies"), 1));
  CHECK(killed.result.faults > 0);
  CHECK(std::ranges::none_of(killed.faults, cuts_power));
}

TEST_CASE("a link that flaps fails several times", "[run]") {
  const SystemKind connecting = sim::system<Connecting>("connecting");
  uint64_t flaps = 0;
  for (uint64_t seed = 1; seed <= 20; ++seed) {
    Recipe recipe = only("flaps", connecting, seed);
    for (auto [name, value] : {std::pair("flaps", "1"), {"latency", "100"}, {"latency_tail", "0"}})
      REQUIRE(recipe.options.set(name, value));
    flaps += run(recipe).result.faults;
  }
  CHECK(flaps == 20);
  CHECK(Connecting::delayed > flaps);
}

TEST_CASE("named probes share the branches of a run equally, and each gets at least one", "[run]") {
  const std::vector<Probe> first = {named_probe<"many ticks">};
  Energy nine(9);
  for (uint64_t branches : {4, 4, 1, 0}) CHECK(nine.spend(first) == branches);
  Energy one(1);
  for (uint64_t branches : {1, 0}) CHECK(one.spend(first) == branches);
}

TEST_CASE("a run that is ended early has a verdict only if it failed before", "[run]") {
  const SystemKind system = sim::system<ViolatedAfterOneSecond>("violated after one second");
  const Recipe recipe = only("kills", system, 1);
  const auto before = system.run(recipe, {.until = 500'000'000});
  REQUIRE(before.has_value());
  CHECK(before->cut);
  CHECK(before->verdict == RunVerdict::kPassed);
  const auto after = system.run(recipe, {.until = 3'000'000'000});
  REQUIRE(after.has_value());
  CHECK(!after->cut);
  CHECK(after->verdict == RunVerdict::kFailed);
  CHECK(after->property == "test");
}

TEST_CASE("a run can be inspected between two events, and runs as usual", "[run]") {
  const SystemKind ticker = sim::system<Ticker>("ticker");
  for (const SystemKind& system : {ticker, sim::system<Described>("described")}) {
    const World* world = nullptr;
    std::string role;
    WorldTime at = 0;
    RunHooks hooks;
    hooks.begins = [&](World& begun, const Inspector& inspector) {
      world = &begun;
      role = inspector.role_of(2);
    };
    hooks.after_event = [&](uint64_t number, uint64_t) {
      if (number == 1000) at = world->now();
    };
    const auto result = system.run(system.recipe(1), hooks);
    REQUIRE(result.has_value());
    CHECK(at > 0);
    CHECK(role == (system.name == "ticker" ? "" : "ticks as number 2"));
    CHECK(result->trace_hash == run(ticker.recipe(1)).result.trace_hash);
  }
}

TEST_CASE("the trace says when a fault is over", "[run]") {
  const SystemKind ticker = system<Ticker>("ticker");
  CHECK(run(only("partitions", ticker, 1)).over > 0);
  CHECK(run(only("kills", ticker, 1)).over == 0);  // the machine starts again, which has a line of its own
}

TEST_CASE("a redrawn run has other latencies from the given time on, but the same faults", "[run]") {
  struct Lines final : Recorder {
    void line(WorldTime at, uint32_t, env::Level, std::string_view area, std::string_view text) override {
      (area == "fault" ? faults : at < 2'000'000'000 ? before : after).push_back(fmt::format("{} {}", at, text));
    }
    std::vector<std::string> faults, before, after;
  };
  const SystemKind connecting = sim::system<Connecting>("connecting");
  Recipe recipe = only("pauses", connecting, 1);
  auto lines_of = [&](Redraw redraw) {
    recipe.redraw = redraw;
    Lines lines;
    REQUIRE(connecting.run(recipe, {.recorder = &lines}).has_value());
    return lines;
  };
  const Lines plain = lines_of({}), first = lines_of({2'000'000'000, 1}), second = lines_of({2'000'000'000, 2});
  REQUIRE(!plain.before.empty());
  REQUIRE(!plain.faults.empty());
  CHECK(first.before == plain.before);
  CHECK(first.after != plain.after);
  CHECK(first.after != second.after);
  CHECK(first.faults == plain.faults);
}
