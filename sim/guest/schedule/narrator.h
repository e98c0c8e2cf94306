// Tells in the trace what the few stalls of a shrunk case do, for the story of a race (cmd/explain/race.h): where each
// strikes, and what the threads do next. Only observes.
//
// A line of the area "thread" has the thread in TraceEvent::part. Lines of the area "stack" belong to the one before.
#pragma once

#include <map>
#include <set>

#include "sim/guest/machine/process.h"
#include "sim/guest/schedule/stall_context.h"
#include "sim/run/stall.h"

namespace mneme::sim::guest {

class Narrator {
 public:
  explicit Narrator(const StallContext& guest) : guest_(guest) {}

  // For a thread that will stall at its start.
  void made(const Thread& thread, const Thread& parent);
  void stalls(const Thread& thread, const Stall& stall);
  // If the thread is about to read the time of day, `read_clock_at` is the time of day before the stall.
  void goes_on(const Thread& thread, std::optional<Duration> read_clock_at);
  void has_run(const Thread& thread);
  void calls(const Thread& thread);
  void waits(const Thread& thread);
  void ends(const Thread& thread);

 private:
  // The memory that a stalled thread is about to use.
  struct Watched {
    const Thread* thread;
    uint64_t address;
    size_t bytes;
    int64_t value;
  };
  void tell(const Thread& thread, std::string_view what, const std::string& place = {});

  const StallContext guest_;
  uint32_t lines_left_ = 0;
  uint32_t last_waiter_ = 0;                 // The thread that waited last. Its further waits are not told.
  std::set<uint32_t> printers_;              // The threads that have printed since the last stall.
  std::map<uint32_t, std::string> origins_;  // This map and the next are keyed by Thread::number.
  std::map<uint32_t, Watched> watched_;
};

}  // namespace mneme::sim::guest
