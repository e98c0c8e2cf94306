// The interface of the fiber in which a slow unit runs (core/replica/slow_lane.h).
//
// Outside a lane no function of core/kv suspends, so a unit that lacks a key is undone and attempted again. In a lane
// the unit waits in place, and lets other fibers run. Where a unit runs changes neither its effects nor its replies.
#pragma once

#include <memory>

namespace mneme::kv {

class Demand;

class Lane {
 public:
  // Lets the other fibers run. Does not throw, so a commit or an undo may call it.
  virtual void pause() = 0;
  // Throws if nobody needs the unit any more. The state machine is then of no further use, unless the unit only reads.
  virtual void throw_if_cancelled() = 0;
  // Suspends until the jobs of the demand have run. Throws as throw_if_cancelled() does.
  virtual void wait_for(const std::shared_ptr<Demand>& demand) = 0;

 protected:
  ~Lane() = default;
};

}  // namespace mneme::kv
