// The faults and operations that only the store has, and what they need from a run.
//
// Kinds of fault that fit every system are in sim/faults. The store adds: operations that an operator asks for
// (operations.cc), more ambushes (ambushes.cc, exchanges.cc), held fibers (holds/), disks that silently return to an
// earlier state (rollback.cc), and damaged checkpoints and strangers in the network (faults.cc).
#pragma once

#include <functional>
#include <span>

#include "sim/faults/faults.h"
#include "sim/store/clients/operator.h"
#include "sim/store/cluster/cluster.h"
#include "sim/store/faults/hostile.h"

namespace mneme::sim {

// All kinds of fault of the store, those that fit every system included.
std::span<const FaultKind> kv_fault_kinds();

// Parts of that list.
std::span<const FaultKind> kv_operation_kinds();
std::span<const FaultKind> kv_ambush_kinds();
std::span<const FaultKind> kv_rollback_kinds();
std::span<const FaultKind> kv_disk_kinds();  // in sim/store/disks
std::span<const FaultKind> kv_exchange_kinds();
std::span<const FaultKind> kv_hold_kinds();

// The store's FaultTargets::triggers.
std::span<const Probe> kv_triggers();

class KvHolds;
class ToolMachine;

class KvFaults final : public Faults {
 public:
  // All references outlive this object, which sets RunTrace::after_probe.
  KvFaults(World& world, const FaultTargets& targets, const KvNodes& nodes, KvDamage& damage, KvCluster& cluster,
           KvOperator& operations, KvHostile& hostile, KvHolds& holds)
      : Faults(world, cluster, targets),
        nodes_(nodes),
        damage_(damage),
        cluster_(cluster),
        operations_(operations),
        hostile_(hostile),
        holds_(holds) {}

  // Springs ambushes that wait for an operation: the shard's operation has begun, made a step or ended. Callable in the
  // middle of a process's work.
  void stepped(const shard::Shard& shard);

  const KvNodes& nodes() const { return nodes_; }
  KvDamage& damage() { return damage_; }
  KvCluster& cluster() { return cluster_; }
  KvHolds& holds() { return holds_; }
  void operate(const PlannedOperation& operation) { operations_.begin(operation); }
  // Has the operator send a command to the machine's node; 0: to any.
  void command(uint32_t machine, std::vector<std::string> words) {
    operate({.kind = OperationKind::kCommand, .machine = machine, .words = std::move(words)});
  }
  void intrude(const PlannedIntrusion& intrusion) { hostile_.begin(intrusion); }
  std::function<void(uint64_t machines, uint64_t choice)> copy_for_recovery;  // set by the run
  // The run calls these after its audit, with an idle machine (sim/store/drills). An error is a violation.
  std::vector<std::function<Result<void>(ToolMachine&)>> drills;

 private:
  const KvNodes& nodes_;
  KvDamage& damage_;
  KvCluster& cluster_;
  KvOperator& operations_;
  KvHostile& hostile_;
  KvHolds& holds_;
};

// A fault that needs the store's run.
template <class Base = Fault>
class KvFault : public Base {
 public:
  void strike(Faults& run) const final { strike(static_cast<KvFaults&>(run)); }

 protected:
  virtual void strike(KvFaults& run) const = 0;
};

}  // namespace mneme::sim
