// What INFO keyspace says about a database. The counts of several shards add up.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>

#include "core/base/bytes.h"

namespace mneme::kv {

struct DatabaseCounts {
  uint8_t database = 0;
  uint64_t keys = 0;
  uint64_t expiring = 0;     // keys with a time to live
  uint64_t timed = 0;        // hashes with fields that expire
  uint64_t mean_ttl_ms = 0;  // The mean over the keys that have a time to live.

  void add(const DatabaseCounts& other) {
    using Wide = unsigned __int128;
    const Wide ttl_sum_ms = Wide{mean_ttl_ms} * expiring + Wide{other.mean_ttl_ms} * other.expiring;
    keys += other.keys;
    expiring += other.expiring;
    timed += other.timed;
    mean_ttl_ms = static_cast<uint64_t>(ttl_sum_ms / std::max<uint64_t>(expiring, 1));
  }

  // An element of the reply to `mneme.databases`.
  std::string encode() const {
    std::string bytes;
    Writer out(bytes);
    out.u8(database);
    for (const uint64_t number : {keys, expiring, timed, mean_ttl_ms}) out.u64(number);
    return bytes;
  }
  static std::optional<DatabaseCounts> decode(std::string_view bytes) {
    Reader in(bytes);
    const DatabaseCounts counts{in.u8(), in.u64(), in.u64(), in.u64(), in.u64()};
    return in.ok() && in.at_end() ? std::optional(counts) : std::nullopt;
  }
};

}  // namespace mneme::kv
