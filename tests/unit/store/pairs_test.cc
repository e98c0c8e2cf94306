// What the plans of consecutive seeds cover. No test here makes a run.

#include <fmt/format.h>

#include <array>
#include <bit>
#include <bitset>
#include <map>

#include "sim/store/faults/faults.h"
#include "sim/store/faults/swarm.h"
#include "sim/store/plan/limits.h"
#include "sim/store/plan/plan.h"
#include "tests/test.h"

using namespace mneme;
using namespace mneme::sim;

namespace {

constexpr size_t kSeeds = 200;

// For each feature, the seeds that have it. A fault or an operation counts only if the plan has one.
std::map<std::string_view, std::bitset<kSeeds>> seeds_by_feature(uint64_t first_seed) {
  std::map<std::string_view, std::bitset<kSeeds>> seeds;
  for (size_t nth = 0; nth < kSeeds; ++nth) {
    const Fate fate(first_seed + nth);
    const Options options = KvOptions().expand(fate).value();
    for (const OptionSpec* feature : kv_features())
      seeds[feature->name][nth] = options[feature->name] != feature->benign();
    for (const FaultKind& kind : kv_fault_kinds())
      if (kind.count.to > 0) seeds[kind.count.name][nth] = false;
    const Plan plan = make_plan(fate, options, {}).value();
    for (const FaultPtr& fault : plan.faults) seeds[fault->kind->count.name][nth] = true;
  }
  seeds.erase("old_copies");  // not scheduled: the limit of silent rollback excludes operations and wiped disks
  for (const char* dimension : {"upgrades", "reshards"}) seeds.erase(dimension);  // each has a fixed share of the seeds
  return seeds;
}

auto fields_of(const Tuning& tuning) { return std::bit_cast<std::array<uint64_t, sizeof(Tuning) / 8>>(tuning); }

}  // namespace

TEST_CASE("within 200 seeds, each two limits, kinds of fault and operations meet at least three times", "[scenarios]") {
  for (const uint64_t first_seed : {uint64_t{1}, uint64_t{987'654'321}}) {
    const auto seeds = seeds_by_feature(first_seed);
    for (const std::string_view name : {"forwards", "slice_bytes", "wipes", "drains"}) CHECK(seeds.contains(name));
    std::string apart;
    // With two copies no disk may be damaged, so such a meeting has no fault.
    const auto least = [](auto one, auto other) -> size_t { return one == "copies" || other == "copies" ? 1 : 3; };
    for (const auto& [one, with_one] : seeds)
      for (const auto& [other, with_other] : seeds)
        if (one < other && (with_one & with_other).count() < least(one, other))
          apart += fmt::format("{} and {}; ", one, other);
    CHECK(apart == "");
  }
}

TEST_CASE("each feature is absent from some of 200 seeds", "[scenarios]") {
  for (const auto& [name, seeds] : seeds_by_feature(1)) {
    CAPTURE(name);
    CHECK_FALSE(seeds.all());
  }
}

TEST_CASE("the schedule changes no option that the user has set", "[scenarios]") {
  KvOptions asked;
  REQUIRE(asked.set("drains", "0").has_value());
  REQUIRE(asked.set("forwards", "2..3").has_value());
  for (uint64_t seed = 0; seed < kSeedsPerRound; ++seed) {
    const Options options = asked.expand(Fate(seed)).value();
    CHECK(options["drains"] == 0);
    CHECK(options["forwards"] <= 3);
  }
}

TEST_CASE("each field of Tuning has at most half of its real value in ten of 200 seeds, or in scripts", "[scenarios]") {
  const auto real = fields_of(Tuning());
  std::vector<int> small(real.size());
  for (uint64_t seed = 1; seed <= kSeeds; ++seed) {
    const Options options = KvOptions().expand(Fate(seed)).value();
    const Tuning tuning = tuning_of(options);
    const auto of_cluster = fields_of(tuning);
    const auto of_scripts = fields_of(with_reply_limits({}));
    for (size_t i = 0; i < real.size(); ++i) small[i] += std::min(of_cluster[i], of_scripts[i]) <= real[i] / 2 ? 1 : 0;
  }
  for (size_t i = 0; i < real.size(); ++i) {
    INFO("field " << i + 1 << " of core/store/tuning.h needs small values in sim/store/plan/limits.cc");
    CHECK(small[i] >= 10);
  }
}
