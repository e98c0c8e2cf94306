// Computes how far the voters of a group agree (on a log index, a read round or a lease), and counts votes.
//
// Any two majorities must share a voter that remembers what it promised. A suspect replica (raft.h) may have forgotten
// a promise, so its replies do not count towards a majority. They do count if *all* voters agree, because then nothing
// depends on memory.
#pragma once

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>

#include "core/base/check.h"
#include "core/store/limits.h"

namespace mneme::raft {

constexpr size_t majority_of(size_t voters) { return voters / 2 + 1; }

// Collects one value per voter and computes the value that the voters have agreed on. A voter that is not added counts
// as 0.
//
//   Agreement agreement;
//   for (each voter) agreement.add(sure, any);
//   uint64_t agreed = agreement.reached(number_of_voters);
class Agreement {
 public:
  // `sure`: the value that counts towards a majority, confirmed while the voter was not suspect. `any`: the value that
  // counts if all voters agree.
  void add(uint64_t sure, uint64_t any) {
    CHECK(count_ < sure_.size());
    size_t at = count_++;  // kept sorted, largest first
    for (; at > 0 && sure_[at - 1] < sure; --at) sure_[at] = sure_[at - 1];
    sure_[at] = sure;
    lowest_ = std::min(lowest_, any);
  }
  uint64_t reached(size_t voters) const {
    uint64_t by_majority = count_ >= majority_of(voters) ? sure_[majority_of(voters) - 1] : 0;
    uint64_t by_all = count_ == voters ? lowest_ : 0;
    return std::max(by_majority, by_all);
  }

 private:
  std::array<uint64_t, limits::kMaxGroupReplicas> sure_;
  size_t count_ = 0;
  uint64_t lowest_ = UINT64_MAX;
};

// The answers of one set of voters to one candidate.
struct Tally {
  size_t voters = 0;
  size_t granted = 0;
  size_t refused = 0;

  bool won() const { return granted >= majority_of(voters); }
  bool lost() const { return voters - refused < majority_of(voters); }
};

}  // namespace mneme::raft
