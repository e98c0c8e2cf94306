// A part of the workload of searches.cc: one client renames a hash from shard to shard, and searches for it meanwhile.
// Each search must find it once. One that sees a part of a RENAME finds it twice, or not at all.
#pragma once

#include "sim/store/clients/workloads/workload.h"

namespace mneme::sim {

class MovingToken {
 public:
  // Call only if the run evicts no keys. Suspends.
  Result<void> act(ClientStep& step);

 private:
  Result<void> place(ClientStep& step, Caller& caller);
  Result<void> move(ClientStep& step, Caller& caller);
  Result<void> find(ClientStep& step, Caller& caller, bool is_scored);

  uint64_t token_ = 0;  // after a write with an unknown outcome, the client takes another one
  bool is_placed_ = false;
  bool has_index_ = false;
  uint64_t moves_ = 0;  // The number of moves so far, which is part of the key's name.
};

}  // namespace mneme::sim
