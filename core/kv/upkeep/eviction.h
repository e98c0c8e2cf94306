// The internal commands with which core/service/upkeep/eviction finds and removes keys of a shard.
//
//   mneme.sample Choice from to max             a Sample of at most so many keys of all databases; a read
//   mneme.evict index Choice bytes (database key)...
//                                               deletes keys, in this order, until they had so many bytes. Replies with
//                                               an Evicted
//
// A Choice is its number. `from` and `to` are scan positions (core/kv/stored/layout.h), so the same range takes the
// same share of each shard and database. mneme.evict leaves a key alone if
//   - the key has changed since the Sample's `index`, or the shard has lost its slot;
//   - the key has no time to live, unless the Choice is kAny;
//   - a transaction has locked the key;
//   - a backup has paused the writes, or a restore is open.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/store/ids.h"

namespace mneme::kv {

// The keys in which `mneme import` and `mneme restore` keep their state. No Sample has them.
inline constexpr std::string_view kImportPrefix = "mneme:import:";
inline constexpr std::string_view kRestorePrefix = "mneme-restore:";

enum class SampleChoice : uint8_t {
  kAny,
  kExpiring,
  kSoonest,  // the keys that expire first, whatever their positions are
};

// Encoded, little-endian: index u64, shard bytes u64; for each key: database u8, time to live i64, a u32 length and the
// name.
struct Sample {
  struct Key {
    uint8_t database = 0;
    int64_t ttl_ms = 0;  // INT64_MAX if the key has no time to live.
    std::string_view name;
  };

  LogIndex index;
  uint64_t shard_bytes = 0;
  std::vector<Key> keys;

  // The names point into `bytes`. Returns nullopt if the bytes are malformed.
  static std::optional<Sample> decode(std::string_view bytes);
};

// Encoded as two u64.
struct Evicted {
  uint64_t keys = 0;
  uint64_t bytes = 0;

  static Evicted decode(std::string_view bytes);  // Returns zeros if the bytes are malformed.
};

}  // namespace mneme::kv
