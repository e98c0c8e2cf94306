// Compares a key whose value is too long for one reply of DUMP, about kFullChunkBytes at a time.
#pragma once

#include "cmd/store/import/page.h"
#include "cmd/store/import/target.h"

namespace mneme::cmd::importing {

// Two servers convert times by their own clocks, and are read one after the other.
inline constexpr int64_t kToleratedMs = 2000;

// Returns true if the cluster has the value of `key`. Fails with kRefused if the cluster refuses a read, so the answer
// is unknown. Suspends.
Result<bool> has_value_in_parts(Target& target, env::Clock& clock, uint32_t database, const DumpedKey& key);

}  // namespace mneme::cmd::importing
