// The entries (core/storage/entry.h) as which the state of a shard is stored. Numbers in keys are big-endian, so that
// they sort; `db` is the number of the database, one byte, and always 0.
//
//   entry    key                                      value
//   element  'e' slot u16, generation u64, 0, name    the value of a field of a large hash
//   head     'k' db, key                              kind u8, expiry varint, version varint, the bytes of the Value
//   map      'm'                                      shard::Map::encode()
//   scan     'p' db, scan position u32, key           kind u8, expiry varint
//   session  's' id u64                               SessionTable::encode()
//   expiry   'x' expiry u64, db, key                  empty; only for keys that expire
//
// A collection gets a new generation when it is made. Deleting it writes one prefix tombstone, 'e' slot generation, and
// compaction then drops its elements.
//
// The version of a key stands for the log index of its last change (Summary::version_base).
//
// Scan position. SCAN visits keys in the order of their scan positions. A position is a hash of the whole key, so hash
// tags and common prefixes do not crowd keys together, and it is the same in every store. Clients hold positions in
// their cursors, so all releases must compute the same positions.
#pragma once

#include <boost/container/small_vector.hpp>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "core/kv/value.h"
#include "core/shard/slot_set.h"
#include "core/storage/memory_run.h"

namespace mneme::kv {

inline constexpr unsigned kScanPositionBits = 26;
inline constexpr uint32_t kScanPositions = uint32_t{1} << kScanPositionBits;

// The beginnings of the keys.
inline constexpr std::string_view kElementEntries = "e";
inline constexpr std::string_view kHeadEntries{"k\0", 2};
inline constexpr std::string_view kMapEntry = "m";
inline constexpr std::string_view kScanEntries{"p\0", 2};
inline constexpr std::string_view kSessionEntries = "s";
inline constexpr std::string_view kExpiryEntries = "x";
static_assert(kHeadEntries[0] == storage::kFilteredKey);

// The key of a head entry; needs no allocation for usual keys.
class HeadKey {
 public:
  explicit HeadKey(std::string_view key) : bytes_(kHeadEntries.begin(), kHeadEntries.end()) {
    bytes_.insert(bytes_.end(), key.begin(), key.end());
  }
  std::string_view view() const { return {bytes_.data(), bytes_.size()}; }

 private:
  boost::container::small_vector<char, 128> bytes_;
};

// `key_hash` is hash_of_key() of the key.
[[nodiscard]] uint32_t scan_position(uint64_t key_hash);
[[nodiscard]] std::string scan_key(uint32_t position);  // sorts before the entries of the position
[[nodiscard]] std::string expiry_key(int64_t expire_at_ms, std::string_view key);
[[nodiscard]] std::string element_prefix(uint16_t slot, uint64_t generation);  // the name follows
[[nodiscard]] std::string session_key(uint64_t id);

void put_head_entry(storage::MemoryRunBuilder& out, std::string_view key, const Value& value, uint64_t version);
void put_scan_entry(storage::MemoryRunBuilder& out, std::string_view key, uint64_t key_hash, const Value& value);
void erase_key_entries(storage::MemoryRunBuilder& out, std::string_view key, uint64_t key_hash);  // head and scan
void put_expiry_entry(storage::MemoryRunBuilder& out, int64_t expire_at_ms, std::string_view key);
void erase_expiry_entry(storage::MemoryRunBuilder& out, int64_t expire_at_ms, std::string_view key);
// Without a value, removes the element.
void put_element(storage::MemoryRunBuilder& out, uint16_t slot, uint64_t generation, std::string_view name,
                 std::optional<std::string_view> value);
void erase_elements(storage::MemoryRunBuilder& out, uint16_t slot, uint64_t generation);

// A head, scan or expiry entry. The views are into the entry.
struct KeyEntry {
  std::string_view key;
  Value value;            // a scan entry has no bytes, an expiry entry only the expiry
  uint64_t version = 0;   // of a head entry
  uint32_t position = 0;  // of a scan entry
};
// Nothing: the entry is of another type, or malformed.
[[nodiscard]] std::optional<KeyEntry> decode_key_entry(const storage::Entry& entry);
// Nothing: `key` is not that of a session.
[[nodiscard]] std::optional<uint64_t> decode_session_key(std::string_view key);

// Whether the entry belongs to a slot that is not among `slots`: a split has given the slot away.
[[nodiscard]] bool is_foreign(std::string_view entry_key, const shard::SlotSet& slots);

}  // namespace mneme::kv
