// The faults and operations that only the store has, and what they need from a run.
//
// Kinds of fault that fit every system are in sim/faults. The store adds: operations that an operator asks for
// (operations.cc), more ambushes (ambushes.cc, exchanges.cc), held fibers (holds/), disks that silently return to an
// earlier state (rollback.cc), aimed faults of disks (disk_faults.cc), and an attacker (hostile.cc).
#pragma once

#include <functional>
#include <span>

#include "sim/faults/faults.h"
#include "sim/store/cluster/part.h"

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
FaultKind kv_intrusion_kind();

// The store's FaultTargets::triggers.
std::span<const Probe> kv_triggers();

enum class OperationKind : uint8_t {
  kSplit,
  kMove,
  kAdd,
  kTake,
  kTransfer,
  kReshard,
  kDrain,
  kRemove,
  kReplace,
  kCommand
};

struct PlannedOperation {
  OperationKind kind;
  uint64_t choice = 0;     // selects a shard, a slot and nodes among those that there are when the operation begins
  uint32_t machine = 0;    // kDrain, kRemove, kReplace; kCommand: the one that is asked first
  WorldTime duration = 0;  // kDrain
  NodeId replaced;         // kReplace: the node that the machine had before
  Words words;             // kCommand
};

// See drills/drills.h.
struct PlannedDrill {
  enum Subject : uint8_t { kLog, kNode, kBackup, kPayloads, kSpace, kCommit, kRepairs, kRaces };
  Subject subject;
  std::string_view name;  // of the subject
  uint64_t rounds;
  uint64_t choice = 0;
};

class HoldAmbush;
class Intrusion;

class KvFaults final : public Faults {
 public:
  // All references outlive this object, which sets RunTrace::after_probe.
  KvFaults(World& world, const FaultTargets& targets, KvCluster& cluster)
      : Faults(world, cluster, targets), cluster_(cluster) {}

  const KvNodes& nodes() const { return cluster_.nodes(); }
  KvDamage& damage() { return cluster_.damage(); }
  KvCluster& cluster() { return cluster_; }

  // Has the operator send a command to the machine's node; 0: to any.
  void command(uint32_t machine, Words words) const {
    operate({.kind = OperationKind::kCommand, .machine = machine, .words = std::move(words)});
  }

  // The parts that carry out faults set these.
  std::function<void(const PlannedOperation&)> operate;
  std::function<void(const Intrusion&)> intrude;
  std::function<void(std::shared_ptr<const HoldAmbush>)> hold;
  std::function<WorldTime()> holds_over_at;  // when the last fiber was released; now, while one is held
  std::function<void(uint64_t machines, uint64_t choice)> copy_for_recovery;
  std::vector<PlannedDrill> drills;  // for the end of the run

 private:
  KvCluster& cluster_;
};

PartPtr make_attacker(KvFaults& faults);
PartPtr make_holds(KvFaults& faults);

// A fault that needs the store's run.
template <class Base = Fault>
class KvFault : public Base {
 public:
  bool draw(const FaultDraws&) override { return true; }
  void strike(Faults& run) const final { strike(static_cast<KvFaults&>(run)); }

 protected:
  virtual void strike(KvFaults& run) const = 0;
};

}  // namespace mneme::sim
