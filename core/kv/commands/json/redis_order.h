// Redis changes the matches of a path one after the other, in an order of its own, whereas an Editor changes them in
// one pass. These functions deal with the cases in which that shows (Rules::redis_8_paths). Call them before the
// change.
#pragma once

#include "core/kv/json/path.h"

namespace mneme::kv::json {

// For an old path, JSON.ARRINSERT, ARRPOP and ARRTRIM reply about the array that Redis changes last. Returns the index
// of that match, or nullopt if no match is an array.
[[nodiscard]] std::optional<size_t> last_changed_array(const Document& document, const Matches& matches);

// These three refuse a command whose result would differ from that of Redis. Errors are replies.
//
// For an element that is selected twice, JSON.DEL in Redis also removes its successor.
Result<void> check_removal(const Document& document, const Matches& matches);
// JSON.MERGE in Redis patches an outer match first, and so may change what an inner one names.
Result<void> check_merge(const Document& document, const Matches& matches, Text patch);
// JSON.MSET in Redis follows all paths in the documents as they were before the command.
Result<void> check_repeated_key(const Path& path, const Document& before, const Document& now);

}  // namespace mneme::kv::json
