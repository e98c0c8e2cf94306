// The faults and operations that only the store has, and what they need from a run.
//
// Kinds of fault that fit every system are in sim/faults. The store adds: operations that an operator asks for
// (operations.cc), more ambushes (ambushes.cc, exchanges.cc), held fibers (holds/), disks that silently return to an
// earlier state (rollback.cc), and damaged checkpoints and strangers in the network (faults.cc).
#pragma once

#include <functional>
#include <span>

#include "sim/faults/faults.h"
#include "sim/store/cluster/cluster.h"
#include "sim/store/faults/hostile.h"

namespace mneme::sim {

// All kinds of fault of the store, those that fit every system included.
std::span<const FaultKind> kv_fault_kinds();

// Parts of that list.
std::span<const FaultKind> kv_operation_kinds();
std::span<const FaultKind> kv_ambush_kinds();
std::span<const FaultKind> kv_rollback_kinds();
std::span<const FaultKind> kv_disk_kinds();
std::span<const FaultKind> kv_exchange_kinds();
std::span<const FaultKind> kv_hold_kinds();

// The store's FaultTargets::triggers.
std::span<const Probe> kv_triggers();

enum class OperationKind : uint8_t { kSplit, kMove, kAdd, kTake, kTransfer, kDrain, kRemove, kReplace, kCommand };

struct PlannedOperation {
  OperationKind kind;
  uint64_t choice = 0;     // selects a shard, a slot and nodes among those that there are when the operation begins
  uint32_t machine = 0;    // kDrain, kRemove, kReplace; kCommand: the one that is asked first
  WorldTime duration = 0;  // kDrain
  NodeId replaced;         // kReplace: the node that the machine had before
  std::vector<std::string> words;  // kCommand
};

// See drills/drills.h.
struct PlannedDrill {
  enum Subject : uint8_t { kLog, kNode, kBackup, kPayloads };
  Subject subject;
  std::string_view name;  // of the subject
  uint64_t rounds;
  uint64_t choice = 0;
};

class KvHolds;

class KvFaults final : public Faults {
 public:
  // All references outlive this object, which sets RunTrace::after_probe.
  KvFaults(World& world, const FaultTargets& targets, const KvNodes& nodes, KvDamage& damage, KvCluster& cluster,
           KvHostile& hostile, KvHolds& holds)
      : Faults(world, cluster, targets),
        nodes_(nodes),
        damage_(damage),
        cluster_(cluster),
        hostile_(hostile),
        holds_(holds) {}

  // Springs ambushes that wait for an operation: the shard's operation has begun, made a step or ended. Callable in the
  // middle of a process's work.
  void stepped(const shard::Shard& shard);

  const KvNodes& nodes() const { return nodes_; }
  KvDamage& damage() { return damage_; }
  KvCluster& cluster() { return cluster_; }
  KvHolds& holds() { return holds_; }
  std::function<void(const PlannedOperation&)> operate;  // set by the run
  // Has the operator send a command to the machine's node; 0: to any.
  void command(uint32_t machine, std::vector<std::string> words) const {
    operate({.kind = OperationKind::kCommand, .machine = machine, .words = std::move(words)});
  }
  void intrude(const PlannedIntrusion& intrusion) { hostile_.begin(intrusion); }
  std::function<void(uint64_t machines, uint64_t choice)> copy_for_recovery;  // set by the run
  std::vector<PlannedDrill> drills;                                           // for the end of the run

 private:
  const KvNodes& nodes_;
  KvDamage& damage_;
  KvCluster& cluster_;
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
