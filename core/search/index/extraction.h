// What an index takes from one key. The values come one at a time, because a schema may name one long field a thousand
// times.
#pragma once

#include "core/kv/commands/indexes/schema.h"
#include "core/search/index/stored_key.h"

namespace mneme::search {

// Gets a string, the text of a number, or the bytes of one vector. Returns false if the value does not fit its
// attribute.
using ValueVisitor = std::function<bool(std::string_view value)>;

// Visits the values of an attribute in a hash or a document. Returns false if a value has the wrong type, or if the
// visitor has refused one. Suspends, and may throw WorkingMemory::Lack.
bool visit_values(StoredKey& key, const kv::indexes::Attribute& attribute, const ValueVisitor& visitor);
// Converts a TAG or TEXT value to bytes that sort in the order of SORTBY.
[[nodiscard]] std::string sorting_text(std::string_view value, const kv::indexes::Attribute& attribute);

}  // namespace mneme::search
