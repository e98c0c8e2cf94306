// What a key holds: its kind, its bytes and its expiry.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>

namespace mneme::kv {

// The numbers are part of the formats of files.
enum class Kind : uint8_t {
  kString = 0,
  kNum = 1,         // a 32-bit integer that was set as a number (MNEME.SETNUM); stored as decimal text
  kPackedHash = 2,  // its fields are in the value's bytes
  kLargeHash = 3,   // its fields are entries of their own, and the value's bytes are a CollectionHead
};

constexpr bool is_string(Kind kind) { return kind == Kind::kString || kind == Kind::kNum; }
// As TYPE replies.
constexpr std::string_view type_name(Kind kind) { return is_string(kind) ? "string" : "hash"; }

struct Value {
  Kind kind = Kind::kString;
  std::string_view bytes;    // commands use them only if is_string(kind)
  int64_t expire_at_ms = 0;  // log time; 0: never

  bool operator==(const Value&) const = default;
};

struct Head {
  Kind kind = Kind::kString;
  size_t size = 0;           // bytes of the string, or of all elements of the collection
  int64_t expire_at_ms = 0;  // log time; 0: never
};

// The size of a key by which shards are split and which MEMORY USAGE reports. A formula, because it must be the same on
// all replicas, whether or not the key is in memory.
constexpr size_t bytes_of(size_t key_bytes, size_t value_bytes) { return 122 + key_bytes + value_bytes; }

}  // namespace mneme::kv
