// Remembers a replica's digest at a few log indexes, so that replicas can be compared although they apply each entry at
// different moments (core/service/monitoring/digest_watch.h).
//
// All replicas choose the same indexes: the last multiple of each stride. Two replicas that are 100 entries apart then
// have the mark of stride 1,024 in common nine times out of ten.
#pragma once

#include <array>
#include <cstdint>
#include <map>

#include "core/kv/machine/state_machine.h"

namespace mneme::replica {

using Digests = std::map<LogIndex, uint64_t>;  // One replica's digests, keyed by applied index.

class DigestMarks {
 public:
  // Call after each applied entry.
  void note(const kv::StateMachine& machine) {
    for (size_t i = 0; i < kStrides.size() && machine.applied().value % kStrides[i] == 0; ++i)
      marks_[i] = {machine.applied(), machine.digest()};
  }

  // The marks and the current state. Leaves out index 0, where a replica that waits for its first snapshot is empty,
  // and the digest 0, which the meta group's machine gives in the middle of an entry.
  Digests with_current(const kv::StateMachine& machine) const {
    Digests all(marks_.begin(), marks_.end());
    if (const uint64_t digest = machine.applied_digest(); digest != 0) all[machine.applied()] = digest;
    all.erase(LogIndex());
    return all;
  }

 private:
  static constexpr std::array<uint64_t, 3> kStrides{64, 1024, 16384};  // each divides the next

  std::array<std::pair<LogIndex, uint64_t>, kStrides.size()> marks_{};
};

}  // namespace mneme::replica
