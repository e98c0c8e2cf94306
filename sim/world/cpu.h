// The CPU time of a simulated machine: when the fibers of its process may run and when events may reach them.
//
// A machine can be held:
//   pause     A fault. Clocks continue meanwhile.
//   slow CPU  Every turn of a fiber, from one suspension to the next, keeps the process busy for a while.
//   work      The process reports what it has computed (env::Clock::spend()), and is busy for so long after its turn.
//   disk      Disk operations that block the process keep it busy, too (MachineOptions::disk_blocks).
//
// Events that become due during a hold happen when it ends, before any fiber of the process runs.
#pragma once

#include <algorithm>
#include <cstdint>

#include "sim/world/event.h"
#include "sim/world/fate.h"

namespace mneme::sim {

class World;

class Cpu {
 public:
  // `compute_ns`: see set_compute().
  Cpu(World& world, uint32_t actor, int64_t compute_ns);

  void pause_until(WorldTime until);
  // Ends a pause. Events that became due during the pause happen now.
  void resume();
  // From now on each turn of a fiber takes this time.
  void set_compute(int64_t ns);

  // Until then no fiber of the process runs and no event reaches it.
  WorldTime held_until() const { return std::max(busy_until_, paused_until_); }
  // The process computes or is blocked until then.
  void keep_busy_until(WorldTime until) { hold(busy_until_, until); }
  // Adds to the time for which the present turn keeps the process busy.
  void work(int64_t ns);
  // The most work in one turn, of all processes so far.
  int64_t longest_work() const { return longest_work_; }
  // Called when a fiber of the process begins a turn.
  void begin_turn();
  // Ends all holds. Called at a crash, because fibers of a held machine could not unwind.
  void release();
  // Schedules an event at held_until(), so that a schedule search advances time to the moment when a ready fiber of
  // this machine may run.
  void expect_release();

  // Names the machine's next turn by time, for the schedule (TimedCount). end_turn() moves on to the one after it.
  uint64_t turn_at(WorldTime now) const { return TimedCount(turns_).next(now); }
  void end_turn(WorldTime now) { turns_.next(now); }

 private:
  void hold(WorldTime& hold, WorldTime until);

  TimedCount turns_;
  World& world_;
  uint32_t actor_;
  int64_t compute_ns_ = 0;
  WorldTime busy_until_ = 0;
  WorldTime paused_until_ = 0;
  WorldTime worked_at_ = -1;  // when the last turn with work began
  int64_t turn_work_ = 0;     // of that turn
  int64_t longest_work_ = 0;
  struct Release : Event {
    explicit Release(uint32_t actor) : Event(EventKind::kTimer, actor) {}
    void happen() override {}
  } release_;
};

}  // namespace mneme::sim
