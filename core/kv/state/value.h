// What a key holds: its kind, its bytes and its expiry.
#pragma once

#include <cstddef>
#include <cstdint>
#include <cstring>
#include <string_view>

namespace mneme::kv {

// The numbers of both enumerations are part of the formats of files.
enum class Type : uint8_t { kString, kHash, kList, kSet, kSortedSet, kStream, kDocument };

// A type and its form. The fields of a packed collection are in the value's bytes. Those of a large one are entries of
// their own, and the value's bytes are a CollectionHead. A large string is a collection of chunks.
enum class Kind : uint8_t {
  kString,
  kNum,  // a 32-bit integer that was set as a number (MNEME.SETNUM); stored as decimal text
  kPackedHash,
  kLargeHash,
  kPackedList,
  kLargeList,
  kPackedSet,
  kLargeSet,
  kPackedSortedSet,
  kLargeSortedSet,
  kPackedStream,
  kLargeStream,
  kLargeString,
  kPackedTimedHash,  // a timed hash has fields with a deadline, at which they expire (table/deadlines.h)
  kLargeTimedHash,
  kPackedDocument,  // JSON, as a collection of chunks (json/document.h).
  kLargeDocument,
};
inline constexpr Kind kLastKind = Kind::kLargeDocument;

constexpr bool is_timed(Kind kind) { return kind == Kind::kPackedTimedHash || kind == Kind::kLargeTimedHash; }
constexpr Type type_of(Kind kind) {
  if (kind < Kind::kLargeString) return static_cast<Type>(static_cast<int>(kind) / 2);
  if (kind >= Kind::kPackedDocument) return Type::kDocument;
  return is_timed(kind) ? Type::kHash : Type::kString;
}
constexpr Kind packed_kind(Type type) {
  return type == Type::kDocument ? Kind::kPackedDocument : static_cast<Kind>(2 * static_cast<int>(type));
}
constexpr Kind large_kind(Type type) {
  return type == Type::kString ? Kind::kLargeString : static_cast<Kind>(static_cast<int>(packed_kind(type)) + 1);
}
constexpr bool is_string(Kind kind) { return type_of(kind) == Type::kString; }
constexpr bool is_large(Kind kind) {
  if (kind >= Kind::kLargeString) return static_cast<int>(kind) % 2 == 0;
  return kind > Kind::kNum && static_cast<int>(kind) % 2 == 1;
}
constexpr bool is_whole_string(Kind kind) { return kind <= Kind::kNum; }
// The name that TYPE replies with.
constexpr std::string_view type_name(Kind kind) {
  constexpr std::string_view kNames[] = {"string", "hash", "list", "set", "zset", "stream", "ReJSON-RL"};
  return kNames[static_cast<size_t>(type_of(kind))];
}

// The earlier of two expiries, where 0 is never.
constexpr int64_t earlier_expiry(int64_t a, int64_t b) { return a == 0 || (b != 0 && b < a) ? b : a; }

// The last bytes of a timed hash.
struct FieldTimes {
  int64_t first_ms = 0;  // the earliest deadline
  int64_t last_ms = 0;   // The latest deadline, or 0 if some field has none.
  bool operator==(const FieldTimes&) const = default;
};

struct Value {
  Kind kind = Kind::kString;
  std::string_view bytes;    // commands use them only if is_whole_string(kind)
  int64_t expire_at_ms = 0;  // log time; 0: never

  bool operator==(const Value&) const = default;

  // When the key ceases to exist: by its own expiry, or with its last field. 0: never.
  int64_t end_ms() const { return earlier_expiry(expire_at_ms, field_times().last_ms); }
  // When the key or one of its fields expires next. 0: never.
  int64_t due_ms() const { return earlier_expiry(expire_at_ms, field_times().first_ms); }
  FieldTimes field_times() const {
    FieldTimes times;
    if (is_timed(kind) && bytes.size() >= sizeof times)
      std::memcpy(static_cast<void*>(&times), bytes.end() - sizeof times, sizeof times);
    return times;
  }
};

struct Head {
  Kind kind = Kind::kString;
  size_t size = 0;                // bytes of the string, or of all elements of the collection
  int64_t expire_at_ms = 0;       // log time; 0: never
  int64_t end_ms = expire_at_ms;  // see Value
};

// The size of a key by which shards are split and which MEMORY USAGE reports. A formula, because it must be the same on
// all replicas, whether or not the key is in memory.
constexpr size_t bytes_of(size_t key_bytes, size_t value_bytes) { return 122 + key_bytes + value_bytes; }

}  // namespace mneme::kv
