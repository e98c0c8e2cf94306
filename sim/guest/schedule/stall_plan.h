// Which stalls (sim/run/stall.h) the guests of one run get: those that its case lists, or else drawn ones.
#pragma once

#include <map>

#include "sim/run/run_control.h"
#include "sim/run/stall.h"

namespace mneme::sim::guest {

// The descriptions of the options, whose ranges differ between scenarios and tests.
inline constexpr std::string_view kAboutStalls = "chance that a thread stalls at its first visit of a system call";
inline constexpr std::string_view kAboutLongestStall = "longest time for which a thread stalls at once";
inline constexpr std::string_view kAboutCodeStalls = "places in the code at which a thread may stall, too";
inline constexpr std::string_view kAboutProcessors = "processors that programs see";

class StallPlan {
 public:
  // Reads the options `call_stalls`, `longest_stall` and `code_stalls`. The arguments outlive this object.
  StallPlan(Builder& builder, RunControl& control)
      : ppm(static_cast<uint64_t>(builder.option("call_stalls"))),
        longest(std::chrono::milliseconds(builder.option("longest_stall"))),
        code_percent(static_cast<uint32_t>(builder.option("code_stalls"))),
        is_written(control.written_stalls().has_value()),
        struck_(control.stalls()) {
    for (const std::string& line : control.written_stalls().value_or(std::set<std::string>())) {
      Stall stall = stall_from(line).value();
      written.emplace(stall.moment, std::move(stall));
    }
  }

  // The name of the first thread of a command that begins on this machine.
  std::string name_command(uint32_t machine) { return std::to_string(++commands_[machine]); }
  // Returns false if the run has had as many stalls as a case can list.
  bool has_room() const { return struck_.size() < kMaxStalls; }
  void add_struck(const Stall& stall) { struck_.push_back(words_of(stall)); }

  const uint64_t ppm;  // the chance when a thread comes to a place for the first time
  const Duration longest;
  const uint32_t code_percent;
  const bool is_written;
  std::multimap<ThreadMoment, Stall> written;
  bool has_other_machines = true;  // If true, a stall can matter although no other thread of its machine can run.

 private:
  static constexpr size_t kMaxStalls = 50'000;
  std::vector<std::string>& struck_;
  std::map<uint32_t, uint32_t> commands_;  // The number of commands begun on each machine.
};

}  // namespace mneme::sim::guest
