// When a run may make no progress: only in the unrestricted regime, and only if too many disks are damaged. The other
// tests run whole clusters through particular combinations of faults.
#include "sim/store/run.h"
#include "tests/test.h"

using namespace mneme;
using namespace mneme::sim;

namespace {

struct Heard final : Recorder {
  void line(WorldTime, uint32_t, env::Level, std::string_view, std::string_view text) override {
    stood_still |= text.starts_with("no progress, which is allowed");
    healed += text.starts_with("healed: ");
    healed_nobody |= text == "healed: ";
  }
  bool stood_still = false;
  int healed = 0;
  bool healed_nobody = false;
};

RunResult run(uint64_t seed, std::initializer_list<std::pair<const char*, const char*>> options, Heard& heard) {
  Recipe recipe = kv_recipe(seed);
  for (auto& [name, value] : options) REQUIRE(recipe.options.set(name, value).has_value());
  auto result = run_kv(recipe, {.recorder = &heard});
  REQUIRE(result.has_value());
  return *result;
}

}  // namespace

TEST_CASE("a cluster that could go on and does not is a violation in both regimes, with an account", "[scenarios]") {
  for (const char* regime : {"recoverable", "unrestricted"}) {
    INFO(regime);
    Heard heard;
    // No leader is elected before the audit's deadline.
    const RunResult result = run(2,
                                 {{"regime", regime},
                                  {"discovery", "0"},
                                  {"election_timeout", "60 s"},
                                  {"heartbeat", "100 ms"},
                                  {"duration", "2 s"},
                                  {"operations", "100"},
                                  {"heal_timeout", "1 s"},
                                  {"rarely", "0"},
                                  {"rots", "0"},
                                  {"read_errors", "0"},
                                  {"replacements", "0"},
                                  {"wipes", "0"}},
                                 heard);
    CHECK(result.verdict == RunVerdict::kFailed);
    CHECK(result.property == "liveness");
    CHECK(std::stoi(result.summary) < 4000);  // ms from healing to the client's last attempt
    CHECK(result.details.find("n1  ") != std::string::npos);
    CHECK(result.details.find("follower of term 0, leader unknown") != std::string::npos);
    CHECK_FALSE(heard.stood_still);
  }
}

// The run ends while its only node is founding the cluster, at a moment that depends on the speed of the disk.
TEST_CASE("the machines that are healed first are never none", "[scenarios]") {
  for (int sync_us = 5000; sync_us <= 7000; sync_us += 100) {
    for (uint64_t seed = 1; seed <= 4; ++seed) {
      INFO("sync " << sync_us << " us, seed " << seed);
      Heard heard;
      const RunResult result = run(seed,
                                   {{"nodes", "1"},
                                    {"clients", "1"},
                                    {"operations", "1"},
                                    {"duration", "100 ms"},
                                    {"sync_latency", std::to_string(sync_us).c_str()},
                                    {"sync_spread", "0"},
                                    {"disk_blocks", "0"},
                                    {"slow_disks", "0"},
                                    {"kills", "0"},
                                    {"blackouts", "0"},
                                    {"restart_storms", "0"},
                                    {"ambushes", "0"},
                                    {"stops", "0"},
                                    {"power_losses", "0"},
                                    {"heal", "quorum"}},
                                   heard);
      CHECK(result.verdict == RunVerdict::kPassed);
      CHECK(heard.healed > 0);
      CHECK_FALSE(heard.healed_nobody);
    }
  }
}

TEST_CASE("the last reads may take as long as there are many, if each is answered", "[scenarios]") {
  Heard heard;
  const RunResult result = run(1,
                               {{"keys", "300"},
                                {"latency", "20 ms"},
                                {"duration", "2 s"},
                                {"operations", "100"},
                                {"heal_timeout", "5 s"},
                                {"heal", "all"}},
                               heard);
  CHECK(result.verdict == RunVerdict::kPassed);
  CHECK(result.virtual_ns > 10'000'000'000);
}

TEST_CASE("with most disks damaged a run may stand still, and some do", "[scenarios]") {
  int stood_still = 0;
  for (uint64_t seed = 1; seed <= 20; ++seed) {
    INFO("seed " << seed);
    Heard heard;
    const RunResult result = run(seed,
                                 {{"regime", "unrestricted"},
                                  {"rots", "60"},
                                  {"read_errors", "60"},
                                  {"power_losses", "12"},
                                  {"duration", "5 s"},
                                  {"operations", "300"},
                                  {"heal_timeout", "5 s"}},
                                 heard);
    CHECK(result.verdict == RunVerdict::kPassed);
    stood_still += heard.stood_still;
  }
  CHECK(stood_still > 5);
}

TEST_CASE("a quorum is healed first and the rest afterwards, where that is drawn", "[scenarios]") {
  int in_two_steps = 0;  // the others have no intact quorum
  for (uint64_t seed = 1; seed <= 6; ++seed) {
    Heard all;
    CHECK(run(seed, {{"heal", "all"}}, all).verdict == RunVerdict::kPassed);
    CHECK(all.healed == 1);
    Heard quorum;
    CHECK(run(seed, {{"heal", "quorum"}}, quorum).verdict == RunVerdict::kPassed);
    in_two_steps += quorum.healed == 2;
  }
  CHECK(in_two_steps > 0);
}

TEST_CASE("what is begun on shards of nodes without the map is heard of there, and ends", "[scenarios]") {
  for (uint64_t seed = 1; seed <= 12; ++seed) {
    INFO("seed " << seed);
    Heard heard;
    // Two of the five nodes have no replica of the meta group, and their shards keep them busy all the time.
    const RunResult result = run(seed,
                                 {{"nodes", "5"},
                                  {"copies", "3"},
                                  {"shards", "8"},
                                  {"balance", "0"},
                                  {"splits", "2"},
                                  {"moves", "6"},
                                  {"transfers", "12"},
                                  {"duration", "8 s"},
                                  {"operations", "300"},
                                  {"wipes", "0"}},
                                 heard);
    INFO(result.property << ": " << result.summary << "\n" << result.details);
    CHECK(result.verdict == RunVerdict::kPassed);
  }
}

TEST_CASE("an operation whose target is gone for good is given up", "[scenarios]") {
  for (uint64_t seed = 1; seed <= 30; ++seed) {
    INFO("seed " << seed);
    Heard heard;
    const RunResult result = run(seed,
                                 {{"nodes", "4"},
                                  {"copies", "3"},
                                  {"shards", "4"},
                                  {"balance", "1"},
                                  {"lost_after", "3 s"},
                                  {"moves", "16"},
                                  {"wipes", "1"},
                                  {"duration", "8 s"},
                                  {"operations", "300"}},
                                 heard);
    INFO(result.property << ": " << result.summary << "\n" << result.details);
    CHECK(result.verdict == RunVerdict::kPassed);
  }
}

TEST_CASE("keys and sessions live as long as they should, whoever leads and whatever its clock says", "[scenarios]") {
  for (uint64_t seed = 1; seed <= 40; ++seed) {
    INFO("seed " << seed);
    Heard heard;
    const RunResult result = run(seed,
                                 {{"nodes", "5"},
                                  {"copies", "3"},
                                  {"shards", "4"},
                                  {"transfers", "30"},
                                  {"clock_jumps", "10"},
                                  {"mix_expire", "40"},
                                  {"sessions", "50"},
                                  {"duration", "6 s"},
                                  {"operations", "600"}},
                                 heard);
    INFO(result.property << ": " << result.summary);
    CHECK(result.verdict == RunVerdict::kPassed);
  }
}

TEST_CASE("a child is there whenever power was lost after its split", "[scenarios]") {
  for (uint64_t seed = 1; seed <= 60; ++seed) {
    INFO("seed " << seed);
    Heard heard;
    const RunResult result = run(seed,
                                 {{"splits", "6"},
                                  {"gap_ambushes", "12"},
                                  {"blackouts", "6"},
                                  {"keys", "8"},
                                  {"duration", "8 s"},
                                  {"operations", "400"}},
                                 heard);
    INFO(result.property << ": " << result.summary << "\n" << result.details);
    CHECK(result.verdict == RunVerdict::kPassed);
  }
}

TEST_CASE("the auditor finds those who are up, however long the others keep it waiting", "[scenarios]") {
  for (uint64_t seed = 1; seed <= 50; ++seed) {
    INFO("seed " << seed);
    Heard heard;
    const RunResult result = run(seed,
                                 {{"nodes", "9"},
                                  {"heal", "quorum"},
                                  {"client_timeout", "4 s"},
                                  {"audit_views", "0"},
                                  {"audit_limits", "0"},
                                  {"duration", "2 s"},
                                  {"operations", "60"},
                                  {"clients", "3"},
                                  {"wipes", "0"},
                                  {"rots", "0"},
                                  {"read_errors", "0"},
                                  {"tail_rots", "0"},
                                  {"bad_blocks", "0"},
                                  {"missing_files", "0"},
                                  {"damaged_reads", "0"},
                                  {"cut_files", "0"},
                                  {"differing_replicas", "0"},
                                  {"checkpoint_rots", "0"}},
                                 heard);
    INFO(result.property << ": " << result.summary << "\n" << result.details);
    CHECK(result.verdict == RunVerdict::kPassed);
  }
}

TEST_CASE("drawn options leave room for the syncs of a disk that blocks its node", "[scenarios]") {
  for (uint64_t seed = 1; seed <= 200; ++seed) {
    KvOptions options;
    options.fix("disk_blocks", 1);
    options.fix("sync_latency", 10'000);
    options.fix("sync_spread", 9);
    const Options drawn = options.expand(Fate(seed)).value();
    CHECK(drawn["election_timeout"] >= 1400);
  }
}
