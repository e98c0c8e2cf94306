// Holds: faults that keep one fiber of a node at a suspension while a conflicting operation on the same group runs to
// its end (conflicts.h). So runs reach the states that code must check again after a suspension.
//
//   n2 'checkpoints'   syncs the manifest of index 40 ... held ............................ finds index 40 covered
//   n2, other fibers                                      install a snapshot of index 55
//
// A hold is an ambush that waits for a random share of all places (sim/faults/waits.h), about one of them. So a rare
// place is held as often as a frequent one, if it occurs at all. Most holds wait for a fiber that works on a file of a
// group, and conflict with that group. The others wait for any other fiber, and choose one of its node's groups.
//
// A conflict costs far more than a hold, so other fibers of the node join it, each at a random place, unless the
// conflict needs them.
#pragma once

#include <list>
#include <memory>
#include <optional>
#include <vector>

#include "sim/faults/waits.h"
#include "sim/store/faults/holds/conflicts.h"

namespace mneme::sim {

class HoldAmbush;

class KvHolds {
 public:
  // Both references outlive this object.
  KvHolds(KvFaults& faults, const KvReplicas& replicas);

  // Runs in a fiber of the world until it is cancelled, which releases all fibers.
  void run();
  void lay(std::shared_ptr<const HoldAmbush> ambush);
  // When the last fiber was released; now, while one is held.
  WorldTime over_at() const { return held_.empty() ? released_at_ : faults_.world().now(); }

 private:
  struct Laid {
    std::shared_ptr<const HoldAmbush> ambush;
    WorldTime retry_at = 0;  // after its conflict was not possible
  };
  struct Held {
    uint32_t machine;
    uint64_t boots;                // names the process
    std::vector<uint64_t> fibers;  // their ids; the first has sprung the ambush
    std::shared_ptr<const HoldAmbush> ambush;
    Conflict conflict;
    std::string text;
    bool begun = false;  // a fiber of the world runs the conflict
  };

  void consider(const Wait& wait);
  bool try_to_join(const Wait& wait, GroupId group, Held& held);
  void release(const Held& held);
  bool try_to_hold(const Wait& wait, GroupId group, const std::shared_ptr<const HoldAmbush>& ambush);
  void run_conflict(std::list<Held>::iterator held);

  KvFaults& faults_;
  const KvReplicas& replicas_;
  std::optional<Waits> waits_;  // from run() on
  std::vector<Laid> at_files_;
  std::vector<Laid> elsewhere_;
  std::list<Held> held_;
  std::vector<uint64_t> released_;  // the fibers of the last hold
  WorldTime released_at_ = 0;
  fiber::Condition changed_;  // a fiber is held
};

}  // namespace mneme::sim
