// Splits the seeds of `mneme sim` over machines: each machine simulates one part.
#pragma once

#include <string>
#include <string_view>

#include "cmd/input/values.h"

namespace mneme::cmd {

struct SeedPart {
  uint64_t index = 0;  // from 0
  uint64_t count = 1;  // of all parts
  // The flag and the variables that chose the part: "CI_NODE_INDEX=1 and CI_NODE_TOTAL=3". Empty: there are none.
  std::string chosen_by = {};
  bool in_matrix = false;  // GitLab's parallel:matrix has set the variables, so the other jobs may do other things

  // Returns this part of `seeds`. kInvalid: there are fewer seeds than parts, and none is left for this one.
  Result<SeedRange> of(const SeedRange& seeds) const;
};

// Returns the part that --shard names. `flag` is "I/N", or "/N" if the environment has the index, or "" if the
// environment has both. Without a flag and outside of a parallel job, there is one part. The environment is that of
// Kubernetes Indexed Jobs, which do not tell the count, of Slurm arrays, and of parallel jobs in GitLab and Buildkite.
// kInvalid: the index or the count is unknown, or flag and environment contradict each other.
Result<SeedPart> find_seed_part(std::string_view flag);

}  // namespace mneme::cmd
