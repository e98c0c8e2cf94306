// Judges what the nodes' work costs their machines, by the simulator's figures and not by the store's.
//
//   memory     A node with the option `memory` never has more than twice as much allocated, plus `memory_allowance`.
//              That is about the machine for which the default of --max-memory is meant. The allowance covers what does
//              not shrink with the budget, such as the buffers of connections. See sim/world/memory_ledger.h.
//   long turn  No node computes for longer than `longest_turn` without letting its other fibers run.
//   long wait  While a committed entry waits, its replica does not compute or load for longer than `longest_wait`. So
//              other clients of a shard wait for one costly unit, and not for a pipeline. Not in an upgrade, where
//              units have no budget yet.
#pragma once

#include <map>
#include <optional>

#include "sim/store/cluster/nodes.h"
#include "sim/store/model/finding.h"
#include "sim/store/oracles/oracle.h"
#include "sim/store/plan/options.h"
#include "sim/world/memory_ledger.h"
#include "sim/world/world.h"

namespace mneme::sim {

class KvCosts {
 public:
  // The nodes are judged from now on. All references outlive this object.
  KvCosts(World& world, const Options& options, const KvOracle& oracle, const KvNodes& nodes);

  // Judges everything since the beginning. Causes no event.
  std::optional<Finding> check();

 private:
  // A replica that was seen with committed entries to apply.
  struct Wait {
    std::weak_ptr<const replica::Replica> replica;
    LogIndex applied;
    uint64_t work = 0;  // of its state machine, when it was first seen at that index
  };
  std::optional<Finding> check_waits(uint32_t machine);

  World& world_;
  const Options& options_;
  const KvOracle& oracle_;
  const KvNodes& nodes_;
  std::map<std::pair<uint32_t, GroupId>, Wait> waits_;  // by machine
  std::optional<MemoryLedger> ledger_;                  // empty: the nodes have no budget
};

}  // namespace mneme::sim
