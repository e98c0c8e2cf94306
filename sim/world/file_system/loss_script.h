// Decides, instead of the seed, what a power loss keeps, so that a search can enumerate the states of a disk.
//
// A power loss is a sequence of choices: how much of the journal, which size of a file, which version of a sector.
// Later choices depend on earlier ones. Choice 0 is always the newest version. A *code* stands for a whole sequence:
//
//   code % 8   code / 8   the choices
//   1          n          the digits of n, lowest first; each has the number of its alternatives as its base
//   2          p          the newest before choice p, the oldest from there on
//   3          p          the oldest before choice p, the newest from there on
//   4          p          the newest, except for choice p
//   5          p          the oldest, except for choice p
//   6, 7, 0    n          hashes of n
//
// Case files have these codes, so their meaning never changes. Code 0 leaves the choices to the seed.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <vector>

namespace mneme::sim {

class LossScript {
 public:
  static constexpr uint64_t kKeepsAll = 1;
  static constexpr uint64_t kLosesAll = 2;

  explicit LossScript(uint64_t code) : code_(code), digits_(code / 8) {}
  // Returns a number below `alternatives`.
  uint64_t choose(uint64_t alternatives);

  // Call the remaining functions after the script's power loss.
  size_t choices() const { return made_.size(); }
  // Returns the product of the alternatives of all choices, or `limit` if that is less.
  uint64_t combinations(uint64_t limit) const;
  // Returns the code of the next sequence in a depth-first search that begins with kKeepsAll. Returns 0 if this was the
  // last sequence, and nullopt if the next code would be too large.
  std::optional<uint64_t> next_code() const;

 private:
  struct Made {
    uint64_t chosen;
    uint64_t alternatives;
  };

  uint64_t code_;
  uint64_t digits_;         // The digits of n that are not used yet.
  std::vector<Made> made_;  // choices with at least two alternatives
};

struct DiskStates {
  std::vector<uint64_t> codes;  // Each code leaves a different state. The two extremes come first.
  bool is_complete = true;      // no power loss leaves another state
};

// Finds up to `limit` states. `state_after` applies the script to a copy of the disk, and returns a hash of the result.
DiskStates find_disk_states(size_t limit, const std::function<uint64_t(LossScript&)>& state_after);

}  // namespace mneme::sim
