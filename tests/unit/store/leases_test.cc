// Reads under leases: no reply is stale while clocks differ by no more than nodes were told. Beyond that some are, and
// both the oracles and the linearizability checker find them.
#include <map>

#include "core/store/probes.h"
#include "sim/store/run.h"
#include "tests/test.h"

using namespace mneme;
using namespace mneme::sim;

namespace {

struct Ensemble {
  int passed = 0;
  uint64_t lease_reads = 0;
  std::map<std::string, int> violated;  // number of seeds, by property
};

// Runs small clusters in which leaders with slow clocks are cut off while they answer reads. Clients that only read
// stay with such a leader for as long as it answers. Clients that write get no reply and connect to another node.
Ensemble run(const char* max_drift, const char* drift, uint64_t seeds, const RunHooks& hooks = {}) {
  Ensemble all;
  for (uint64_t seed = 1; seed <= seeds; ++seed) {
    Recipe recipe = kv_recipe(seed);
    for (auto [name, value] : {std::pair("leases", "1"),
                               {"lease", "100"},
                               {"max_drift", max_drift},
                               {"drift", drift},
                               {"nodes", "3"},
                               {"shards", "1"},
                               {"heartbeat", "100"},
                               {"election_timeout", "300"},
                               {"duration", "20 s"},
                               {"operations", "4000"},
                               {"keys", "2"},
                               {"applications", "0"},
                               {"backups", "0"},
                               {"reshards", "0"},
                               {"max_data", "0"},
                               {"hashes", "0"},
                               {"data_types", "0"},
                               {"mix_get", "90"},
                               {"mix_set", "15"},
                               {"mix_del", "0"},
                               {"mix_cas", "0"},
                               {"mix_incr", "0"},
                               {"mix_append", "0"},
                               {"mix_expire", "0"},
                               {"mix_getset", "0"},
                               {"isolations_with_slow_clock", "12"},
                               {"partitions", "2"},
                               {"clock_drifts", "6"},
                               {"transfers", "4"}})
      REQUIRE(recipe.options.set(name, value).has_value());
    const auto result = run_kv(recipe, hooks);
    REQUIRE(result.has_value());
    all.passed += result->verdict == RunVerdict::kPassed;
    all.lease_reads += result->probes[static_cast<size_t>(Probe::lease_read_answered)];
    if (result->verdict == RunVerdict::kFailed) ++all.violated[result->property];
  }
  return all;
}

}  // namespace

TEST_CASE("under leases nothing is stale while clocks differ by no more than nodes were told", "[scenarios]") {
  for (auto [max_drift, drift] : {std::pair("100000", "50000"), {"900000", "450000"}}) {
    INFO(max_drift);
    const Ensemble all = run(max_drift, drift, 20);
    CHECK(all.violated.empty());
    CHECK(all.passed == 20);
    CHECK(all.lease_reads > 1000);
  }
}

TEST_CASE("beyond that, leases of two leaders overlap", "[scenarios]") {
  const Ensemble all = run("2000", "1000000", 20);
  CHECK(all.violated.size() == 1);
  CHECK(all.violated.at("lease") > 1);
}

TEST_CASE("beyond that, clients see stale values", "[scenarios]") {
  const Ensemble all = run("2000", "1000000", 160, {.white_box = false});
  CHECK(all.violated.size() - all.violated.count("keyspace") == 1);  // a stale SCAN violates that property
  CHECK(all.violated.at("linearizable") > 1);
}

TEST_CASE("faults keep clocks to half of what nodes are told, unless all of it is given", "[scenarios]") {
  auto expanded = [](std::initializer_list<std::pair<const char*, const char*>> given, uint64_t seed) {
    KvOptions options;
    for (auto [name, value] : given) REQUIRE(options.set(name, value).has_value());
    return options.expand(Fate(seed));
  };
  int with_leases = 0;
  for (uint64_t seed = 1; seed <= 60; ++seed) {
    for (auto given : {std::initializer_list<std::pair<const char*, const char*>>{},
                       {{"leases", "1"}},
                       {{"leases", "1"}, {"max_drift", "3000"}},
                       {{"leases", "1"}, {"drift", "400000"}},
                       {{"max_drift", "3000"}, {"drift", "400000"}},
                       {{"drift", "1000000"}}}) {
      const Options options = *expanded(given, seed);
      if (options[KvOption::leases] == 0) continue;
      CHECK(2 * options["drift"] <= options[KvOption::max_drift]);
      CHECK(slowest_clock(options) == -options["drift"]);
      const Plan plan = make_plan(Fate(seed), options, {}).value();
      for (const FaultPtr& fault : plan.faults) {
        const std::string text = fault->text();
        if (const size_t at = text.find("drifts by "); at != std::string::npos)
          CHECK(std::abs(std::stoi(text.substr(at + 10))) <= options["drift"]);
      }
      ++with_leases;
    }
    CHECK_FALSE(expanded({{"leases", "1"}, {"drift", "1000000"}}, seed).has_value());
    const Options beyond = *expanded({{"leases", "1"}, {"max_drift", "2000"}, {"drift", "1000000"}}, seed);
    CHECK(beyond["drift"] == 1'000'000);
    CHECK(beyond[KvOption::max_drift] == 2'000);
  }
  CHECK(with_leases > 180);
}
