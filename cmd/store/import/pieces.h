// Turns a value that is too large for one RESTORE into ordinary commands, in pieces that each fit into a transaction.
#pragma once

#include "cmd/store/import/page.h"
#include "cmd/store/import/replies.h"
#include "core/kv/commands/dump/contents.h"

namespace mneme::cmd::importing {

// As kv::dump::Budget counts. A node applies a piece in a few milliseconds.
inline constexpr size_t kFullPieceBytes = 512 * limits::kKiB;

// The pieces replace `key` if they are executed in order. Ends at the first error of `take`.
// `outline`: the result of key.decode_in_parts().
Result<void> for_each_piece(const DumpedKey& key, const kv::dump::Contents& outline,
                            const std::function<Result<void>(const Commands&)>& take);

}  // namespace mneme::cmd::importing
