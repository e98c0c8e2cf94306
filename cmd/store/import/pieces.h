// Turns a value that is too large for one RESTORE into ordinary commands, in pieces that each fit into a transaction.
#pragma once

#include "cmd/store/import/page.h"
#include "cmd/store/import/replies.h"
#include "core/kv/commands/dump/contents.h"
#include "core/shard/slot_rules.h"

namespace mneme::cmd::importing {

// As kv::dump::Budget counts. A node applies a piece in a few milliseconds.
inline constexpr size_t kFullPieceBytes = 512 * limits::kKiB;

// A value is built under another name, so no client sees a part of it, and eviction takes no part. The name has the
// key's slot, and is the same in a repeated import, which so removes what an interrupted one has left.
[[nodiscard]] std::string draft_name(std::string_view key, const shard::SlotRules& rules);

// Executed in order, each as a transaction, the pieces replace `key`, and leave it without a time to live. Only the
// last one changes it. A piece has an error reply if the draft is gone. Ends at the first error of `take`. `outline`:
// the result of key.decode_in_parts().
using TakePiece = std::function<Result<void>(Commands piece, bool is_last)>;
Result<void> for_each_piece(const DumpedKey& key, const kv::dump::Contents& outline, const std::string& draft,
                            const TakePiece& take);

}  // namespace mneme::cmd::importing
