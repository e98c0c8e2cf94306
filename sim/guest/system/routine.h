// Guesses whether a program that has restarted is done with its recovery, if nothing else can tell.
//
// The program's first process shows what it does when all is well: its routine. These are the changes of files, or else
// the lines, that it has repeated until late in its life. Numbers in paths and lines do not count.
#pragma once

#include <map>
#include <set>
#include <string>

#include "sim/world/event.h"

namespace mneme::sim::guest {

class Routine {
 public:
  enum class Act : uint8_t { kChange, kLine, kRead };

  void note(Act act, std::string_view text);
  void process_ended(WorldTime lifetime);

  bool has_restarted() const { return first_lifetime_ >= 0; }
  // True if the running process has made all steps of the routine twice.
  bool is_resumed() const;
  // True if the running process repeats a step that the first process made too. If the first process had no time to
  // show a routine, any repeated step counts.
  bool seems_resumed() const;
  uint64_t acts() const { return acts_; }  // Counts the acts of the running process.

 private:
  using Step = std::pair<Act, std::string>;
  struct Count {
    uint64_t times = 0;
    uint64_t last = 0;  // the number of the newest act
  };

  std::map<Step, Count> steps_;  // The steps of the running process.
  uint64_t acts_ = 0;
  std::set<Step> first_steps_;
  std::set<Step> routine_;
  WorldTime first_lifetime_ = -1;
};

}  // namespace mneme::sim::guest
