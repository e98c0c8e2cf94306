// A JSON document in a payload, as RedisJSON and Valkey's module write it. Both call their type ReJSON-RL.
//
//   length   the type's name in 54 bits, and the version of its format in 10
//   05       a string follows
//   string   version 2 and 3: JSON; version 4, from Redis 8.8 on: CBOR (RFC 8949) with typed arrays (RFC 8746)
//   ...      version 2: the name of a former index
//   00       the end
#pragma once

#include "core/kv/commands/dump/primitives.h"

namespace mneme::kv::dump {

// `payload` begins with its Encoding.
[[nodiscard]] bool is_document(std::string_view payload);
// Reads the value that follows Encoding::kModule. The contents get one word: compact JSON (core/kv/json/text.h).
Result<void> read_module_value(Input& in);
// Writes format version 3, which all releases of both modules read.
void put_document(std::string& out, std::string_view text);

}  // namespace mneme::kv::dump
