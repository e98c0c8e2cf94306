// Schedule picks the next task whenever several could run: the search for interleavings that expose ordering bugs.
//
// A task is a fiber, one direction of a connection, one machine's timers or one machine's disk. A turn of a task is one
// event, or what a fiber does from one suspension to the next. Strategies:
//   - FIFO: the task that has been ready longest.
//   - Random: every turn of a task draws a rank; the highest rank runs. (Yuan, Yang, Gu: Partial order aware
//     concurrency sampling, CAV 2018, where the fibers of one machine count as racing, so each turn reassigns their
//     ranks.)
//   - PCT of depth d: every task draws a priority; the highest priority runs. At d-1 randomly drawn picks, the task
//     that would run drops below all others. A bug that needs d ordering constraints among n tasks within k picks is
//     found with a probability of at least 1/(n k^(d-1)). (Burckhardt et al.: A randomized scheduler with probabilistic
//     guarantees of finding bugs, ASPLOS 2010.)
//   - Delay-bounded with budget b: FIFO, but at up to b randomly drawn picks the first task in line waits until no
//     other task can run. Most ordering bugs need few delays, and k picks have only O(k^b) such schedules. (Emmi,
//     Qadeer, Rakamaric: Delay-bounded scheduling, POPL 2011.)
// Only picks among at least two tasks count. The length of a run is not known in advance, so PCT and delay-bounded
// start again with new draws after every `stretch` of picks; the bounds above hold for each stretch.
//
// Draws are keyed by the task's name and turn, not by the number of earlier draws, so removing an event from a run does
// not change the other draws. The picks at which PCT and delay-bounded intervene are counted, so there a removal
// changes what follows. This ends with the current window of time: in each window, these strategies start anew in the
// middle of a stretch, at a pick that only the window determines.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "sim/world/fate.h"

namespace mneme::sim {

enum class Strategy : uint8_t { kFifo, kRandom, kPct, kDelayBounded };

struct ScheduleOptions {
  Strategy strategy = Strategy::kFifo;
  uint32_t depth = 2;       // kPct: d, at least 1; kDelayBounded: the budget b
  uint64_t stretch = 1000;  // picks until PCT and delay-bounded start again
  // Events that are due within this time of each other count as simultaneous; see world.h.
  int64_t window_ns = 0;
};

class Schedule {
 public:
  struct Task {
    uint64_t name;  // the same in all its turns
    uint64_t turn;  // different from turn to turn
    bool operator==(const Task&) const = default;
  };

  Schedule(const Fate& fate, const ScheduleOptions& options);

  // Returns the index of the task that runs next. `line` has the ready tasks in the order in which they became ready,
  // and is not empty. `now`: the world's time, in ns.
  size_t pick(std::span<const Task> line, int64_t now);

 private:
  struct Lowered {
    uint64_t name;  // of the task
    uint64_t to;    // its new priority
  };
  void count();
  size_t pick_by_rank(std::span<const Task> line) const;
  size_t pick_by_priority(std::span<const Task> line);
  size_t pick_with_delays(std::span<const Task> line);
  size_t first_undelayed(std::span<const Task> line) const;
  template <class Value>
  static size_t highest(std::span<const Task> line, Value&& value);  // ties: the first

  const Fate& fate_;
  ScheduleOptions options_;
  int64_t now_ = 0;
  uint64_t window_ = UINT64_MAX;  // number of the current window
  uint64_t stretch_ = 0;          // name of the current stretch: its window, and its number there
  uint64_t picks_ = 0;            // picks in the current stretch
  std::vector<uint64_t> points_;  // picks of the stretch, counted from 1, at which the strategy intervenes
  std::vector<Lowered> lowered_;  // kPct: tasks whose priority dropped, oldest first
  std::vector<Task> delayed_;     // kDelayBounded: turns that were delayed, oldest first
};

}  // namespace mneme::sim
