// Recognises the definitions and searches that could make a node of the last release run out of memory, because that
// release does not count what they allocate. They need the next cluster version (core/service/routing/version_gate.h).
#pragma once

#include "core/kv/rows/text.h"
#include "core/kv/state/script_table.h"

namespace mneme::kv::indexes {

// For CommandTraits::find_version of FT.CREATE and FT.SEARCH.
[[nodiscard]] uint32_t version_of_definition(Args args);
[[nodiscard]] uint32_t version_of_search(Args args);
// Estimates the memory that a node of the last release needs for the empty indexes of one shard, after this FT.CREATE.
[[nodiscard]] size_t old_bytes_of_empty_indexes(const ScriptTable& scripts, Args args);

}  // namespace mneme::kv::indexes
