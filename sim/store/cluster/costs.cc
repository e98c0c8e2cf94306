#include "sim/store/cluster/costs.h"

#include <fmt/format.h>

#include "sim/world/machine.h"

namespace mneme::sim {

KvCosts::KvCosts(World& world, const Options& options, uint32_t nodes)
    : world_(world), options_(options), nodes_(nodes) {
  if (options[KvOption::memory] != 0) ledger_.emplace(world.trace(), nodes);
}

std::optional<Finding> KvCosts::check() {
  const int64_t budget_kib = options_[KvOption::memory];
  const auto most_bytes = static_cast<size_t>(2 * budget_kib + options_[KvOption::memory_allowance]) * limits::kKiB;
  const int64_t most_ms = options_[KvOption::longest_turn];
  MemoryLedger::measure_mappings();
  for (uint32_t n = 1; n <= nodes_; ++n) {
    if (ledger_ && ledger_->peak(n) > most_bytes)
      return Finding{"memory", fmt::format("n{} had allocated {} bytes; with a budget of {} KiB, its limit is {} bytes",
                                           n, ledger_->peak(n), budget_kib, most_bytes)};
    const int64_t turn_ms = world_.machine(n).cpu().longest_work() / kMillisecond;
    if (most_ms != 0 && turn_ms > most_ms)
      return Finding{"long turn", fmt::format("n{} computed for {} ms without a heartbeat; the limit is {} ms", n,
                                              turn_ms, most_ms)};
  }
  return std::nullopt;
}

}  // namespace mneme::sim
