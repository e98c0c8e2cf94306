// Reads a key into Contents, and stores Contents in a key. Errors are replies (core/kv/commands/replying.h).
#pragma once

#include "core/kv/commands/dump/contents.h"
#include "core/kv/table/reading.h"

namespace mneme::kv::dump {

// `type` must be the key's type. The result is valid until the key is written.
Result<Contents> contents_of(Reading& reading, std::string_view key, Type type);

// Replaces the key by a result of decode(). Fails without a change if the value exceeds Store::collection_limit.
Result<void> store_contents(Store& store, std::string_view key, const Contents& contents, int64_t expire_at_ms);

}  // namespace mneme::kv::dump
