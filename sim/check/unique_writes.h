// check_unique_writes() decides in nearly linear time whether one key's history is linearizable, if every value is
// written at most once. unique_writes.cc has the proof.
#pragma once

#include <optional>
#include <vector>

#include "sim/check/prepare.h"

namespace mneme::check {

// Scratch memory that the caller reuses for all keys of a history: the cluster of each value. A cluster is the
// operation that writes a value and the operations that read it.
struct UniqueScratch {
  std::vector<uint32_t> cluster_of;
};

enum class UniqueAnswer : uint8_t { kNotApplicable, kLinearizable, kViolation };

// Checks the history up to position `until`: ignores operations called later, and treats those that return later as of
// unknown outcome. kLinearizable: `order` is a linearization. kNotApplicable: a value may be written twice, or an
// operation does not name the values that it reads and writes.
UniqueAnswer check_unique_writes(const KeyView& key, Position until, UniqueScratch& scratch, std::vector<OpId>& order);

}  // namespace mneme::check
