// Turns a value that is too large for one RESTORE into ordinary commands, in chunks that each fit into a transaction.
#pragma once

#include "cmd/store/import/page.h"
#include "cmd/store/import/replies.h"
#include "core/kv/commands/dump/contents.h"
#include "core/shard/slot_rules.h"

namespace mneme::cmd::importing {

// The size is measured as kv::dump::Budget does. A node applies a chunk in a few milliseconds.
inline constexpr size_t kFullChunkBytes = 512 * limits::kKiB;

// A value is built under a draft name, so clients never see a partial value, and eviction never removes one. The name
// has the key's slot, and is the same in a repeated import, which therefore removes the draft of an interrupted one.
[[nodiscard]] std::string draft_name(std::string_view key, const shard::SlotRules& rules);

// Calls `take` for each chunk. Executed in order, each as a transaction, the chunks replace `key`, and leave it without
// a time to live. Only the last chunk changes `key`. A chunk gets an error reply if the draft is gone. Ends at the
// first error of `take`. `outline` is the result of key.decode_in_parts().
using TakeChunk = std::function<Result<void>(Commands chunk, bool is_last)>;
Result<void> for_each_chunk(const DumpedKey& key, const kv::dump::Contents& outline, const std::string& draft,
                            const TakeChunk& take);

}  // namespace mneme::cmd::importing
