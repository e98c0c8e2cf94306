#include "cmd/systems/kv_system.h"

#include <fmt/format.h>

#include "core/store/probes.h"
#include "sim/store/faults/faults.h"
#include "sim/store/run.h"

namespace mneme::cmd {

namespace {

// Describes the options on which the number of events and operations depends most: the heartbeat and the mix of
// operations. Each seed draws from the ranges.
std::string workload(const sim::Options& options) {
  auto range = [&](size_t place) {
    const sim::OptionRange drawn = options.range(place);
    return drawn.from == drawn.to ? fmt::format("{}", drawn.from) : fmt::format("{}..{}", drawn.from, drawn.to);
  };
  const sim::OptionTable& table = options.table();
  std::string out = fmt::format("heartbeat {} ms; weights of operations:", range(*table.find("heartbeat")));
  for (size_t i = 0; i < table.size(); ++i)
    if (table[i].name.starts_with("mix_")) out += fmt::format(" {} {}", table[i].name.substr(4), range(i));
  return out;
}

Result<sim::RunPlan> plan(const sim::Recipe& recipe, const sim::Options& options) {
  const sim::Plan planned = TRY(sim::make_plan(sim::Fate(recipe.seed), options, recipe.edits));
  sim::RunPlan plan{.faults = planned.faults,
                    .kinds = sim::kv_fault_kinds(),
                    .targets = sim::fault_targets(options, planned.damageable)};
  for (uint32_t client = 0; client < planned.clients.size(); ++client) {
    plan.clients.push_back(sim::words_of(planned.clients[client], client + 1));
    for (const sim::PlannedOp& op : planned.clients[client].operations)
      plan.operations.push_back(sim::to_client_operation(op, client + 1, planned.clients[client].style));
  }
  return plan;
}

}  // namespace

sim::SystemKind kv_system() {
  return {.name = "kv",
          .what = "the replicated, sharded key-value store",
          .options = &sim::kv_option_table(),
          .run = sim::run_kv,
          .plan = plan,
          .servers = [](const sim::Options& options) { return sim::fault_targets(options, 0).servers; },
          .probes = kCoreProbes,
          .workload = workload,
          .combine = sim::combine_writes};
}

}  // namespace mneme::cmd
