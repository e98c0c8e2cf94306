// The entries (core/storage/entry.h) that store the state of a shard. Numbers in keys are big-endian, so that they
// sort; `space` (core/kv/state/spaces.h) is one byte below 255, and otherwise 255 and a u64.
//
//   entry    key                                         value
//   element  'e' slot u16, generation u64, space, name   the value of a field of a flat collection
//   page     'g' generation u64, space, page u48, part u8   a part of a page of a paged value (page_format.h)
//   head     'k' space, key                              kind u8, expiry varint, version varint, the bytes of the Value
//   script   'l' SHA-1 in hexadecimal                    ScriptTable::encode(); also the entries of libraries
//   map      'm'                                         shard::Map::encode()
//   commits  'o' part u32                                a part of CommitState::encoded() (locks/commit_state.h)
//   scan     'p' space, scan position u32, key           kind u8, expiry varint
//   session  's' id u64                                  SessionTable::encode()
//   expiry   'x' expiry u64, space, key                  empty; or the end as a varint, if it differs
//
// Only keys that expire, or whose fields do, have an expiry entry; its key has Value::due_ms(). A scan entry has
// Value::end_ms() as its expiry.
//
// A large value gets a new Generation when it is made. Deleting it writes one prefix tombstone, which ends with the
// generation, and compaction then drops its elements or pages.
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

#include "core/kv/state/spaces.h"
#include "core/kv/state/value.h"
#include "core/kv/stored/totals.h"
#include "core/shard/slot_set.h"
#include "core/storage/memory_run.h"

namespace mneme::kv {

inline constexpr unsigned kScanPositionBits = 26;
inline constexpr uint32_t kScanPositions = uint32_t{1} << kScanPositionBits;

// The beginnings of the keys.
inline constexpr std::string_view kElementEntries = "e";
inline constexpr std::string_view kPageEntries = "g";
inline constexpr std::string_view kHeadEntries = "k";
inline constexpr std::string_view kScriptEntries = "l";
inline constexpr std::string_view kMapEntry = "m";
inline constexpr std::string_view kCommitEntries = "o";
inline constexpr std::string_view kScanEntries = "p";
inline constexpr std::string_view kSessionEntries = "s";
inline constexpr std::string_view kExpiryEntries = "x";
static_assert(kHeadEntries[0] == storage::kFilteredKey && kPageEntries[0] == storage::kPartedKey);

// The key of a head entry; needs no allocation for usual keys.
class HeadKey {
 public:
  HeadKey(Space space, std::string_view key);
  std::string_view view() const { return {bytes_.data(), bytes_.size()}; }

 private:
  boost::container::small_vector<char, 128> bytes_;
};

// The key of a page, without the number of a part.
class PageKey {
 public:
  PageKey(Generation generation, Space space, uint64_t page);
  std::string_view view() const { return {bytes_, size_}; }

 private:
  char bytes_[24];
  size_t size_ = 0;
};

// `key_hash` is hash_of_key() of the key.
[[nodiscard]] uint32_t scan_position(uint64_t key_hash);
[[nodiscard]] std::string scan_prefix(Space space);
[[nodiscard]] std::string scan_key(Space space, uint32_t position);  // sorts before the entries of the position
[[nodiscard]] std::string expiry_key(Space space, int64_t expire_at_ms, std::string_view key);
[[nodiscard]] std::string element_prefix(Space space, uint16_t slot, Generation generation);  // the name follows
[[nodiscard]] std::string session_key(uint64_t id);

void put_head_entry(storage::MemoryRunBuilder& out, Space space, std::string_view key, const Value& value,
                    uint64_t version);
void put_scan_entry(storage::MemoryRunBuilder& out, Space space, std::string_view key, uint64_t key_hash,
                    const Value& value);
// Erases the head and scan entries.
void erase_key_entries(storage::MemoryRunBuilder& out, Space space, std::string_view key, uint64_t key_hash);
void put_expiry_entry(storage::MemoryRunBuilder& out, Space space, std::string_view key, const Value& value);
void erase_expiry_entry(storage::MemoryRunBuilder& out, Space space, int64_t expire_at_ms, std::string_view key);
// Without a value, removes the element.
void put_element(storage::MemoryRunBuilder& out, Space space, uint16_t slot, Generation generation,
                 std::string_view name, std::optional<std::string_view> value);
void erase_elements(storage::MemoryRunBuilder& out, uint16_t slot, Generation generation);

// A head, scan or expiry entry. The views are into the entry.
struct KeyEntry {
  std::string_view key;
  Value value;            // scan and expiry entries have no bytes, and the key's end as its expiry
  int64_t due_ms = 0;     // Only in an expiry entry: when the key or its first field expires.
  uint64_t version = 0;   // Only in a head entry: stands for the log index of the last change.
  uint32_t position = 0;  // Only in a scan entry: the key's place in the order of SCAN.
  Space space = 0;
};
// Returns nullopt if the entry is of another type, or malformed.
[[nodiscard]] std::optional<KeyEntry> decode_key_entry(const storage::Entry& entry);
struct ElementKey {
  uint16_t slot = 0;
  Space space = 0;
  std::string_view prefix;  // Equals element_prefix().
  std::string_view name;
};
// Returns nullopt if `key` is not an element's key.
[[nodiscard]] std::optional<ElementKey> decode_element_key(std::string_view key);
struct PageAddress {
  Generation generation;
  Space space = 0;
  uint64_t page = 0;
};
// Returns nullopt if `key` does not begin with a PageKey.
[[nodiscard]] std::optional<PageAddress> decode_page_key(std::string_view key);
// Returns nullopt if `key` is not a session's key.
[[nodiscard]] std::optional<uint64_t> decode_session_key(std::string_view key);

// Whether the entry belongs to a slot that a split has given away, or to a space that FLUSHDB has left.
[[nodiscard]] bool is_foreign(std::string_view entry_key, const Ownership& ownership);

}  // namespace mneme::kv
