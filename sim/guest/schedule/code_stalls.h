// The breakpoints of one process that lead to stalls.
//
// A drawn breakpoint fires at a drawn count of hits, and is then removed. In two of three runs the counts are mostly
// low. In the others they are high, so that only loops are interrupted, as the end of a time slice would do it. Few of
// all places are ever reached. Breakpoints that have fired are set again in later rounds, but only in proportion to the
// process's system calls, so the cost of the hits stays a small share of the run.
//
// A stall names its place by a moment of its thread, and by that thread's hits since then (sim/run/stall.h). So a
// written stall needs its breakpoint only from that moment on. A hit that does not fire leaves no trace in the run.
#pragma once

#include <set>

#include "sim/guest/host/mappings.h"
#include "sim/guest/machine/process.h"
#include "sim/run/stall.h"

namespace mneme::sim::guest {

class CodeStalls {
 public:
  // `root`: the guest's root directory. Both references outlive this object.
  CodeStalls(Traps& traps, const HostFd& root, uint64_t seed, uint32_t percent)
      : traps_(traps), root_(root), seed_(seed), percent_(percent) {}

  // From now on another thread or process may use the same memory.
  void share_memory() { is_shared_ = wants_round_ = true; }
  void code_was_mapped(uint64_t begin, uint64_t end);
  void call_was_made();
  // Call before a thread runs for the first time since its last moment.
  void lay_drawn(const Thread& thread);
  // Sets the breakpoint of a stall that a case lists. For a stall of any thread, call this each time; the breakpoint is
  // set only once, when the memory is shared.
  void lay_written(const Thread& thread, const Stall& stall);
  bool is_promising(uint64_t address) const { return places_.contains(address) && places_.at(address).is_promising; }
  uint64_t round() const { return round_; }  // rises when drawn breakpoints are laid

  // Call when the thread is at a breakpoint. `moment` returns the thread's last moment, and `round` is round() at that
  // moment. Returns the stall that is due, which has a duration only if it is a written one.
  std::optional<Stall> hit(const Thread& thread, const std::function<ThreadMoment()>& moment, uint64_t round);

 private:
  struct Place {
    size_t file = 0;  // An index into files_.
    uint64_t offset = 0;
    bool is_promising = false;
    uint64_t round = 0;
    uint64_t hits_left = 0;                    // 0 if the place has no breakpoint.
    std::map<uint32_t, Stall> by_thread = {};  // the hits of this round
  };
  struct Awaited {
    uint32_t thread = 0;  // Thread::number, or 0 for any thread.
    Stall stall;
    uint64_t hits = 0;
    uint64_t hits_of_all = 0;
  };
  uint64_t draw_hits(uint64_t offset) const;
  void drop_unmapped(const Thread& thread, std::vector<uint64_t>& addresses) const;
  void draw_in_new_files(const Thread& thread, std::vector<uint64_t>& addresses);
  std::optional<Stall> hit_written(const Thread& thread, uint64_t address);

  Traps& traps_;
  const HostFd& root_;
  const uint64_t seed_;
  const uint32_t percent_;
  std::vector<std::string> files_;
  std::set<uint64_t> known_code_;     // the beginnings of the mappings that have their places
  std::map<uint64_t, Place> places_;  // This map and the next are keyed by address.
  std::multimap<uint64_t, Awaited> awaited_;
  std::vector<uint64_t> fired_;
  // For each stall of any thread, the value of mapped_ at the last attempt to set its breakpoint.
  std::map<std::string, uint64_t> sought_;
  uint64_t mapped_ = 1;  // rises with each mapping of code
  uint64_t round_ = 0;
  uint64_t calls_ = 0;
  uint64_t hits_ = 0;
  bool is_shared_ = false;
  bool has_new_code_ = true;
  bool wants_round_ = false;
};

}  // namespace mneme::sim::guest
