// Judges what the nodes' work costs their machines, by the simulator's figures and not by the store's.
//
//   memory     A node with the option `memory` never has more than twice as much allocated, plus `memory_allowance`.
//              That is about the machine for which the default of --max-memory is meant. The allowance covers what does
//              not shrink with the budget, such as the buffers of connections. See sim/world/memory_ledger.h.
//   long turn  No node computes for longer than `longest_turn` without letting its other fibers run.
#pragma once

#include <optional>

#include "sim/store/oracles/finding.h"
#include "sim/store/plan/options.h"
#include "sim/world/memory_ledger.h"
#include "sim/world/world.h"

namespace mneme::sim {

class KvCosts {
 public:
  // The machines 1 to `nodes` are judged from now on. Both references outlive this object.
  KvCosts(World& world, const Options& options, uint32_t nodes);

  // Judges everything since the beginning. Causes no event.
  std::optional<Finding> check();

 private:
  World& world_;
  const Options& options_;
  const uint32_t nodes_;
  std::optional<MemoryLedger> ledger_;  // empty: the nodes have no budget
};

}  // namespace mneme::sim
