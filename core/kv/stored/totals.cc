#include "core/kv/stored/totals.h"

#include <cstring>

#include "core/base/check.h"
#include "core/base/hash.h"

namespace mneme::kv {

namespace {

// Seeds of the hashes that make up a digest. Checkpoints contain digests, so these numbers never change.
constexpr uint64_t kKeySeed = 0x6d6e656d652e6b31;
constexpr uint64_t kContentSeed = 0x6d6e656d652e7631;
constexpr uint64_t kRecordSeed = 0x6d6e656d652e7231;
constexpr uint64_t kElementSeed = 0x6d6e656d652e6531;

// The bytes that entries take beyond keys and values: a key's head and scan entries together, and an expiry entry.
constexpr uint64_t kHeadOverhead = 32;
constexpr uint64_t kExpiryOverhead = 24;

}  // namespace

ElementSums ElementSums::of(std::string_view name, std::string_view value) {
  return {1, bytes_of_element(name.size() + value.size()), xxh3(value, xxh3(name, kElementSeed))};
}

CollectionHead CollectionHead::decode(std::string_view bytes) {
  CHECK(bytes.size() == kBytes || bytes.size() == kStringBytes || bytes.size() == sizeof(CollectionHead));
  CollectionHead head;
  std::memcpy(static_cast<void*>(&head), bytes.data(), kBytes);
  if (bytes.size() > kBytes) std::memcpy(static_cast<void*>(&head), bytes.data(), bytes.size());
  return head;
}

uint64_t hash_of_key(std::string_view key) { return xxh3(key, kKeySeed); }

Content content_of(Kind kind, std::string_view bytes) {
  const uint64_t seed = kContentSeed + static_cast<uint64_t>(kind);
  if (!is_large(kind)) return {bytes.size(), xxh3(bytes, seed)};
  const CollectionHead head = CollectionHead::decode(bytes);
  const uint64_t trees = kind == Kind::kLargeSortedSet ? 2 : 1;
  return {
      head.size(), xxh3(bytes.substr(sizeof(Generation)), seed),
      head.generation.is_paged() ? trees * max_stored_bytes(head.sums.bytes + head.deadlines.bytes) : head.sums.bytes};
}

Totals totals_of(size_t key_bytes, uint64_t key_hash, Kind kind, Content content, int64_t expire_at_ms) {
  const uint64_t words[3] = {key_hash, content.hash, static_cast<uint64_t>(expire_at_ms)};
  const bool expires = expire_at_ms != 0;
  return {.keys = 1,
          .bytes = bytes_of(key_bytes, content.size),
          .entry_bytes = kHeadOverhead + 2 * key_bytes + content.stored +
                         (expires || is_timed(kind) ? kExpiryOverhead + key_bytes : 0),
          .digest = xxh3(ByteView(reinterpret_cast<const uint8_t*>(words), sizeof words), kRecordSeed),
          .expiring = expires,
          .timed = is_timed(kind),
          .expiry_sum = static_cast<uint64_t>(expire_at_ms)};
}

}  // namespace mneme::kv
