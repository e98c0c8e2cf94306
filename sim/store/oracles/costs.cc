#include "sim/store/oracles/costs.h"

#include <fmt/format.h>

#include "core/replica/replica.h"
#include "sim/world/machine.h"

namespace mneme::sim {

KvCosts::KvCosts(World& world, const Options& options, const KvOracle& oracle, const KvNodes& nodes)
    : world_(world), options_(options), oracle_(oracle), nodes_(nodes) {
  if (options[KvOption::memory] != 0) ledger_.emplace(world.trace(), nodes.size());
}

std::optional<Finding> KvCosts::check() {
  const int64_t budget_kib = options_[KvOption::memory];
  const auto most_bytes = static_cast<size_t>(2 * budget_kib + options_[KvOption::memory_allowance]) * limits::kKiB;
  const int64_t most_ms = options_[KvOption::longest_turn];
  MemoryLedger::measure_mappings();
  for (uint32_t n = 1; n <= nodes_.size(); ++n) {
    if (ledger_ && ledger_->peak(n) > most_bytes)
      return Finding{"memory", fmt::format("n{} had allocated {} bytes; with a budget of {} KiB, its limit is {} bytes",
                                           n, ledger_->peak(n), budget_kib, most_bytes)};
    const int64_t turn_ms = world_.machine(n).cpu().longest_work() / kMillisecond;
    if (most_ms != 0 && turn_ms > most_ms)
      return Finding{"long turn", fmt::format("n{} computed for {} ms without a heartbeat; the limit is {} ms", n,
                                              turn_ms, most_ms)};
    if (auto waits = check_waits(n)) return waits;
  }
  return std::nullopt;
}

std::optional<Finding> KvCosts::check_waits(uint32_t machine) {
  const int64_t most_ms = options_[KvOption::longest_wait];
  if (most_ms == 0 || options_[KvOption::previous_release] != 0) return std::nullopt;
  for (const auto& replica : oracle_.replicas_on(nodes_.id(machine))) {
    const kv::StateMachine& state = replica->machine();
    if (replica->raft().status().commit <= state.applied()) continue;
    Wait& wait = waits_[{machine, replica->group()}];
    if (wait.replica.lock() != replica || wait.applied != state.applied())
      wait = {replica, state.applied(), state.work()};
    const int64_t ms = static_cast<int64_t>(state.work() - wait.work) * options_["work_time"] / 100 / kMillisecond;
    if (ms > most_ms)
      return Finding{"long wait",
                     fmt::format("n{} has worked for {} ms in group {} without finishing entry {}; the limit is {} ms",
                                 machine, ms, replica->group().value, wait.applied.next().value, most_ms)};
  }
  return std::nullopt;
}

}  // namespace mneme::sim
