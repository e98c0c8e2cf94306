// Holds: one fiber stays at a suspension while a conflicting operation runs to its end.
#include "sim/faults/waits.h"
#include "sim/store/run.h"
#include "sim/world/machine.h"
#include "tests/test.h"

using namespace mneme;
using namespace mneme::sim;

namespace {

// The lines of the node whose fiber is held, and of the world, during the first hold.
struct DuringHold final : Recorder {
  void line(WorldTime, uint32_t actor, env::Level, std::string_view, std::string_view text) override {
    if (text.starts_with("hold n")) node = static_cast<uint32_t>(text[6] - '0');
    is_over |= text.starts_with("over: hold");
    if (node != 0 && !is_over && (actor == node || actor == 0)) (lines += text) += '\n';
  }
  uint32_t node = 0;
  bool is_over = false;
  std::string lines;
};

}  // namespace

TEST_CASE("a held fiber waits while the others of its process run, and a crash ends it", "[holds]") {
  for (const Strategy strategy : {Strategy::kFifo, Strategy::kRandom}) {
    World world(1, {.schedule = {.strategy = strategy}}, nullptr);
    Machine& machine = world.add_machine("n1", {});
    std::map<std::string, uint64_t> places;  // Indexed by path.
    uint64_t held = 0;
    Waits waits(world, 1, [&](const Wait& wait) {
      if (wait.path.empty() || !places.emplace(wait.path, wait.place).second) return;
      held = wait.fiber.id();
      world.hold_fiber(held);
    });
    int made = 0;
    int ticks = 0;
    auto program = [&](Env& env) {
      return fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) {
        scope.spawn_daemon("ticks", [&] {
          for (;; ++ticks) env.clock.sleep_for(env.scheduler, 100ms);
        });
        for (const char* path : {"group-1", "group-2a", "sorted"}) made += env.disk.make_dir(path).has_value();
      });
    };
    world.run([&] {
      (void)fiber::with_scope(world.scheduler(), [&](fiber::Scope& scope) {
        machine.boot(scope, program, [](const Result<void>&) {});
        for (int released = 0; released < 3; ++released) {
          world.release_fiber(held);
          world.sleep_for(1010 * kMillisecond);
          CHECK(made == released);
        }
        machine.crash(CrashKind::kKill);
      });
    });
    CHECK(ticks == 30);
    CHECK(places.at("group-1") == places.at("group-2a"));
    CHECK(places.at("group-1") != places.at("sorted"));
  }
}

TEST_CASE("each conflict reaches the node before its fiber is released", "[holds]") {
  for (const auto& [conflict, effect] : {std::pair("snapshot", "installed a snapshot"),
                                         {"checkpoint", " runs\n"},
                                         {"election", "leader of group"},
                                         {"shutdown", "wal/anchor"},
                                         {"transfer", "leader of group"},
                                         {"split", "was split off"},
                                         {"orphan", "MNEME.MOVE"},
                                         {"removal", "removed the replica"},
                                         {"return", "removed the replica"}}) {
    INFO(conflict);
    Recipe recipe = kv_recipe(1);
    const OptionTable& table = recipe.options.table();
    for (size_t i = 0; i < table.size(); ++i) recipe.options.fix(table[i].name, table[i].benign());
    for (auto [name, value] : {std::pair("nodes", 4),
                               {"checkpoint", 4},
                               {"merge_runs", 2},
                               {"keys", 400},
                               {"block_bytes", 64},
                               {"file_bytes", 512},
                               {"duration", 8000}})
      recipe.options.fix(name, value);
    WrittenPlan& plan = recipe.edits.written.emplace();
    plan.faults.insert(fmt::format("2s holds conflict={} for=4s delay=0.1s", conflict));
    for (int nth = 0; nth < 400; ++nth)
      plan.operations.insert(fmt::format("{}.{:02}s c1.{} SET k{}", 1 + nth / 100, nth % 100, nth, nth));
    DuringHold heard;
    CHECK(run_kv(recipe, {.recorder = &heard}).value().summary == "");
    CHECK(heard.is_over);
    CHECK(heard.lines.contains(effect));
    CHECK_FALSE(heard.lines.contains("given up"));
  }
}
