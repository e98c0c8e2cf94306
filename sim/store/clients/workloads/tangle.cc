// Checks that competing groups of transactions that share a commit do not stall a cluster without faults. Part of
// rivals.cc.
//
// Clients move numbers between random pairs of a few keys, so the groups of several nodes give way and begin again. A
// group that then has fewer members leaves reservations behind, which block their keys for 100 ms. That is hundreds of
// commits on real nodes, but only a few on simulated disks, so the check looks for the cause and not for the delay.

#include "core/store/probes.h"
#include "sim/store/clients/workloads/same_results.h"
#include "sim/store/clients/workloads/workload.h"
#include "sim/store/plan/limits.h"

namespace mneme::sim {

namespace {

constexpr size_t kClients = 24;
constexpr uint64_t kKeys = 8;
constexpr int kRounds = 3;

std::string key_of(uint64_t nth) {
  return fmt::format("{}tangle{}", kKeysOverSlots[nth % std::size(kKeysOverSlots)], nth);
}

// A member rightly leaves a group that waits for two heartbeats, half an election timeout or a request timeout. This is
// safely less.
Duration time_without_long_waits(const Options& options) {
  return std::min({1500us * options[KvOption::heartbeat], 400us * options[KvOption::election_timeout],
                   800us * options[KvOption::request_timeout]});
}

Result<Duration> time_of_commit(const ClientStep& step, Caller& caller) {
  TRY(caller.queue({{"SET", key_of(0), "0"}, {"SET", key_of(kKeys - 1), "0"}}));
  const Instant begun = step.env.clock.now();
  TRY(caller.call({"EXEC"}));
  return step.env.clock.now() - begun;
}

// Each client sends one transfer, and adds it to `balances`.
Result<void> run_round(ClientStep& step, std::span<Caller> callers, Duration watched, std::span<int64_t> balances) {
  for (Caller& caller : callers) {
    const uint64_t from = step.draw(kKeys);
    const uint64_t to = (from + 1 + step.draw(kKeys - 1)) % kKeys;
    TRY(caller.queue({{"DECR", key_of(from)}, {"INCR", key_of(to)}}));
    --balances[from];
    ++balances[to];
  }
  const auto shrinkings = [&] { return step.world.trace().times_reached(Probe::group_shrank); };
  const uint64_t before = shrinkings();
  for (Caller& caller : callers) TRY(caller.send({Words{"EXEC"}}));
  sleep_for(step.env, watched);
  TRY(demand(shrinkings() == before, "a group begins again without some members, whose keys stay reserved for it"));
  for (Caller& caller : callers) TRY(caller.receive("EXEC", {.wait = step.timeout}));
  return {};
}

}  // namespace

Result<void> demand_whole_groups(ClientStep& step, Workload::Machines machines, const Options& options) {
  // A group also dissolves at these limits.
  const Tuning tuning = tuning_of(options);
  if (tuning.locked_keys < kRealTuning.locked_keys || tuning.commit_bytes < kRealTuning.commit_bytes) return {};
  const Duration watched = time_without_long_waits(options);
  std::vector<Caller> callers;
  callers.reserve(kClients);
  while (callers.size() < kClients) {
    Caller& caller = callers.emplace_back(TRY(step.connect_to_one_of(machines)));
    TRY(caller.call({"SELECT", kRivalsDatabase}));
    // On a slower cluster, no group would begin again in the watched time.
    if (callers.size() == 1 && TRY(time_of_commit(step, caller)) > watched / 3) return {};
  }
  std::array<int64_t, kKeys> balances{};
  const Instant end = step.env.clock.now() + 2s;  // the audit has other work, too
  for (int round = 0; round < kRounds && step.env.clock.now() < end; ++round)
    TRY(run_round(step, callers, watched, balances));
  for (uint64_t nth = 0; nth < kKeys; ++nth) {
    const int64_t stored = TRY(callers.front().call({"INCRBY", key_of(nth), "0"})).integer;
    TRY(demand(stored == balances[nth], "{} is {} after transfers that leave {}", key_of(nth), stored, balances[nth]));
  }
  return {};
}

}  // namespace mneme::sim
