// Ambushes: faults that wait until a node reaches a probe.
#include "core/store/probes.h"
#include "sim/store/run.h"
#include "tests/test.h"

using namespace mneme;
using namespace mneme::sim;

namespace {

// Watches for the end of each kIsolateUntilCheckpoint.
struct Heard final : Recorder {
  void line(WorldTime, uint32_t actor, env::Level, std::string_view, std::string_view text) override {
    if (text.starts_with("checkpoint ") && text.find(" at index ") != std::string_view::npos)
      by_another |= actor != isolated;
    if (text.starts_with("isolate n") && text.find("until another node completes a checkpoint") != text.npos) {
      isolated = static_cast<uint32_t>(text[9] - '0');
      by_another = false;
    }
    if (text == "heal the network" && isolated != 0) {
      ++ended;
      by_itself += !by_another;
      isolated = 0;
    }
  }
  uint32_t isolated = 0;    // the node that is cut off; 0: none
  bool by_another = false;  // another node has completed a checkpoint since then
  int ended = 0;
  int by_itself = 0;  // isolations that ended by a checkpoint of the isolated node itself
};

}  // namespace

TEST_CASE("an isolation ends when another node has completed a checkpoint", "[scenarios]") {
  Heard heard;
  for (uint64_t seed = 1; seed <= 300 && heard.ended < 4; ++seed) {
    Recipe recipe = kv_recipe(seed);
    for (auto [name, value] : {std::pair("isolations_until_checkpoint", "1"),
                               {"audit", "reads"},
                               {"checkpoint", "8"},
                               {"duration", "10 s"},
                               {"operations", "1000"},
                               {"power_losses", "0"},
                               {"kills", "0"}})
      REQUIRE(recipe.options.set(name, value).has_value());
    heard.isolated = 0;
    REQUIRE(run_kv(recipe, {.recorder = &heard}).has_value());
  }
  CHECK(heard.ended >= 4);
  CHECK(heard.by_itself == 0);
}

// Each node is paused in turn, so the leader finds the requests of many clients at once, and its disk is slow.
TEST_CASE("forwarded requests that arrive together stay within their bound", "[scenarios]") {
  Recipe recipe = kv_recipe(1);
  const OptionTable& table = recipe.options.table();
  for (size_t i = 0; i < table.size(); ++i) recipe.options.fix(table[i].name, table[i].benign());
  for (auto [name, value] : {std::pair("forwards", 1),
                             {"clients", 12},
                             {"election_timeout", 1000},
                             {"request_timeout", 3000},
                             {"client_timeout", 3000},
                             {"sync_latency", 150'000}})
    recipe.options.fix(name, value);
  WrittenPlan& plan = recipe.edits.written.emplace();
  for (int node = 1; node <= 3; ++node) {
    plan.faults.insert(fmt::format("{}s pauses on=n{} for=0.2s", 8 + 6 * node, node));
    for (int client = 1; client <= 12; ++client)
      plan.operations.insert(fmt::format("{}.1s c{}.{} SET k0", 8 + 6 * node, client, node));
  }
  const RunResult result = run_kv(recipe, {}).value();
  CHECK(result.summary == "");
  CHECK(result.probes[static_cast<size_t>(Probe::forwarded_to_leader)] > 12);
}

TEST_CASE("a changed bit in the hello of a handshake is refused, and the nodes connect again", "[scenarios]") {
  Recipe recipe = kv_recipe(1);
  const OptionTable& table = recipe.options.table();
  for (size_t i = 0; i < table.size(); ++i) recipe.options.fix(table[i].name, table[i].benign());
  WrittenPlan& plan = recipe.edits.written.emplace();
  plan.faults.insert("4s kills on=n1 for=0.2s");
  plan.faults.insert("4.1s handshake_faults how=change write=2 delay=0s choice=0");
  const RunResult result = run_kv(recipe, {}).value();
  CHECK(result.summary == "");
  CHECK(result.probes[static_cast<size_t>(Probe::stranger_refused)] > 0);
}
