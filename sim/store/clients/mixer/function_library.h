// One client's library of functions, which the client replaces and deletes, and through which it runs generated
// scripts.
//
// One function returns the library's edition. Every shard must have the last acknowledged edition, also after restarts,
// splits and snapshots, or one whose outcome is unknown: such a change may reach only some shards, and at any later
// time. Methods with a Caller suspend, and return the errors of caller.h.
#pragma once

#include "sim/store/clients/workloads/caller.h"
#include "sim/store/model/generator.h"

namespace mneme::sim {

class FunctionLibrary {
 public:
  // `seed` decides the name and all draws. `trace` outlives the library.
  FunctionLibrary(RunTrace& trace, uint64_t seed) : trace_(&trace), bits_(seed), name_(fmt::format("of{:x}", seed)) {}

  // Replaces, deletes, lists or calls the library, or tries a change that must be refused.
  Result<void> use(Caller& caller);
  // Calls the library in some shards, unless it was never loaded.
  Result<void> check(Caller& caller);
  // Restores a dump, which must give all shards the same edition. No other client may change a library meanwhile.
  Result<void> check_dump(Caller& caller);
  // Replaces EVAL by FCALL, if all shards certainly have the library.
  types::Commands with_functions(types::Commands commands) const;

 private:
  static constexpr int64_t kAbsent = 0;  // The edition of a library that is not loaded.

  uint64_t below(uint64_t count);
  std::string code_of(int64_t edition) const;
  Result<void> change(Caller& caller, int64_t edition, const Words& command);
  Result<void> change_in_vain(Caller& caller);
  Result<int64_t> called_edition(Caller& caller);
  Result<int64_t> listed_edition(Caller& caller) const;
  Result<int64_t> judged(int64_t edition) const;

  RunTrace* trace_;
  uint64_t bits_;  // the state of below()
  std::string name_;
  int64_t last_edition_ = kAbsent;
  int64_t acknowledged_ = kAbsent;
  std::multiset<int64_t> unknown_;
};

}  // namespace mneme::sim
