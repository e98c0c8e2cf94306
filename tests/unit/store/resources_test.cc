// Tests that a run finds a node that exceeds a bound for a while, although the node is within all bounds at rest.
#include "sim/store/run.h"
#include "tests/test.h"

using namespace mneme;
using namespace mneme::sim;

namespace {

constexpr int kTooMany = 1000;
constexpr Duration kExcessLasts = 3s;

// The summary of the violation of "resources" in a run without faults; empty: the run passes.
std::string finding_of(const ExternalNode& node) {
  Recipe recipe = kv_recipe(1);
  for (auto [name, value] : {std::pair("nodes", "3"),
                             {"shards", "1"},
                             {"duration", "10 s"},
                             {"clients", "16"},
                             {"operations", "3000"},
                             {"uncommitted", "100"},
                             {"sync_latency", "20000"}})
    REQUIRE(recipe.options.set(name, value).has_value());
  const auto result = run_kv_with(node, recipe, {});
  REQUIRE(result.has_value());
  if (result->verdict == RunVerdict::kPassed) return "";
  CHECK(result->property == "resources");
  return result->summary;
}

// A node whose process also runs `excess` in a fiber.
ExternalNode node_with(const std::function<Result<void>(Env&, fiber::Scope&)>& excess) {
  return [excess](Env& env, Machine&, const node::Config& config, node::Ending& ending) {
    return fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) {
      scope.spawn_daemon("excess", [&] {
        env.clock.sleep_for(env.scheduler, 2s);
        return excess(env, scope);
      });
      return node::run_node(env, config, {}, &ending);
    });
  };
}

}  // namespace

TEST_CASE("a node without an excess is within its bounds", "[scenarios]") {
  CHECK(finding_of(node_with([](Env&, fiber::Scope&) -> Result<void> { return {}; })) == "");
}

TEST_CASE("too many open files are found", "[scenarios]") {
  const auto open_files = [](Env& env, fiber::Scope&) -> Result<void> {
    std::vector<std::unique_ptr<env::File>> files;
    for (int i = 0; i < kTooMany; ++i) files.push_back(TRY(env.disk.open("identity", env::OpenMode::kRead)));
    env.clock.sleep_for(env.scheduler, kExcessLasts);
    return {};
  };
  CHECK_THAT(finding_of(node_with(open_files)), Catch::Contains("open files; the bound is"));
}

TEST_CASE("too many fibers are found", "[scenarios]") {
  const auto spawn_fibers = [](Env& env, fiber::Scope& scope) -> Result<void> {
    for (int i = 0; i < kTooMany; ++i)
      scope.spawn_daemon("sleeper", [&env] { env.clock.sleep_for(env.scheduler, kExcessLasts); });
    return {};
  };
  CHECK_THAT(finding_of(node_with(spawn_fibers)), Catch::Contains("fibers; the bound is"));
}

TEST_CASE("a leader that ignores the bound on uncommitted bytes is found", "[scenarios]") {
  const auto unbounded = [](Env& env, Machine&, node::Config config, node::Ending& ending) {
    config.max_uncommitted_bytes = limits::kMaxUncommittedBytes;
    return node::run_node(env, config, {}, &ending);
  };
  CHECK_THAT(finding_of(unbounded), Catch::Contains("uncommitted bytes in one group; the bound is"));
}
