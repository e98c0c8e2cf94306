// Compares a key whose value is too long for one reply of DUMP, about kFullPieceBytes at a time.
#pragma once

#include "cmd/store/import/page.h"
#include "cmd/store/import/target.h"

namespace mneme::cmd::importing {

// True: the cluster has the value of `key`. Suspends. kRefused: the cluster refuses a read, so nothing is known.
Result<bool> has_value_in_parts(Target& target, uint32_t database, const DumpedKey& key);

}  // namespace mneme::cmd::importing
