// Branches of a run: runs that share its events up to a rare moment and differ from there on.
//
// A moment is rare if the run reaches a rare probe for the first time. A system says which of its listed probes are
// rare (register_rare_probes()). Named probes (core/base/chance.h) all count as rare, and share the branches of a run
// equally. So a run's branches depend on nothing but the run.
#pragma once

#include <compare>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/chance.h"
#include "core/base/error.h"

namespace mneme::sim {

// Names a branch by the place at which it leaves its run: the first time, from the beginning of a time window on, that
// a machine reaches a probe. From the next event on, everything is drawn anew, the remaining faults included. The name
// has no running count, so it keeps its meaning if shrinking removes something that happens earlier.
//
// As text: "n3:election_won:28.4s:2".
struct Branch {
  static constexpr int64_t kWindowNs = 100'000'000;

  uint64_t window = 0;  // the world's time, divided by kWindowNs
  std::string machine;  // both names as branch_word() writes them
  std::string probe;
  uint64_t nth = 0;  // selects one of the branches that leave at this place, from 1
  // Not 0: the branch leaves at the event with this number instead, and is written "EVENT.NTH", such as "81234.2". Case
  // files of format 1 have such branches.
  uint64_t event = 0;
  auto operator<=>(const Branch&) const = default;
};
using Branches = std::vector<Branch>;  // in the order in which the run takes them

// The name with '_' for everything but letters and digits, so that it fits into file names and commands.
std::string branch_word(std::string_view name);
// Separated by blanks.
std::string to_text(const Branches& branches);
// Appends the branch that `text` names. kInvalid: the text is no branch, or one before the last branch.
Result<void> add_branch(Branches& branches, std::string_view text);
// The same, but also takes a branch at an event: "81234.2".
Result<void> add_any_branch(Branches& branches, std::string_view text);

// Limits how many branches one run gets.
class Energy {
 public:
  explicit Energy(uint64_t branches);
  // Returns how many branches to make at an event if the run has just reached these probes for the first time, and
  // deducts them from the energy.
  uint64_t spend(std::span<const Probe> reached_first);

 private:
  uint64_t worth(Probe probe) const;

  uint64_t left_;   // branches that may still be made
  uint64_t share_;  // branches at each named probe
};

}  // namespace mneme::sim
