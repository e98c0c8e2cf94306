// Hash functions: XXH3 for checksums and digests, a 64-bit mixer for keyed decisions, CRC16 for Redis slots.
#pragma once

#include <cstdint>
#include <string_view>

#include "core/base/bytes.h"

namespace mneme {

// XXH3 with a 64-bit result (xxhash 0.8 specification). Stored as the checksum in all of Mneme's files.
[[nodiscard]] uint64_t xxh3(ByteView bytes, uint64_t seed = 0);
[[nodiscard]] inline uint64_t xxh3(std::string_view text, uint64_t seed = 0) { return xxh3(as_bytes(text), seed); }

// Combines a running hash with one more word. Uses all 128 bits of a 64x64-bit product. Checkpoints store digests
// that are made with it, so its result must never change.
[[nodiscard]] inline uint64_t fold(uint64_t state, uint64_t word) {
  auto product = static_cast<unsigned __int128>(state ^ 0x9e3779b97f4a7c15u) * (word ^ 0xe7037ed1a0b428dbu);
  return static_cast<uint64_t>(product) ^ static_cast<uint64_t>(product >> 64) ^ (word + (state << 1));
}

// A bijective finaliser (splitmix64): every input bit affects every output bit.
[[nodiscard]] inline uint64_t mix(uint64_t x) {
  x = (x ^ (x >> 30)) * 0xbf58476d1ce4e5b9u;
  x = (x ^ (x >> 27)) * 0x94d049bb133111ebu;
  return x ^ (x >> 31);
}

// The Redis Cluster slot of a key: CRC16 (XMODEM) modulo 16,384. If the key has a non-empty part between its first '{'
// and the next '}', only that part (the hash tag) is hashed.
inline constexpr uint16_t kSlots = 16384;
[[nodiscard]] uint16_t slot_of(std::string_view key);

}  // namespace mneme
