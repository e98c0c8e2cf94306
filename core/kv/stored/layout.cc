#include "core/kv/stored/layout.h"

#include <bit>

#include "core/base/limits.h"
#include "core/kv/table/totals.h"

namespace mneme::kv {

namespace {

using storage::EntryKind;

constexpr std::string_view kZeroByte{"\0", 1};
// Bytes before the user's key.
constexpr size_t kBeforeScanKey = kScanEntries.size() + 4;
constexpr size_t kBeforeExpiryKey = kExpiryEntries.size() + 8 + 1;

// A number as part of a key.
template <class T>
class BigEndian {
 public:
  explicit BigEndian(T number) : swapped_(std::byteswap(number)) {}
  operator std::string_view() const { return {reinterpret_cast<const char*>(&swapped_), sizeof swapped_}; }

 private:
  T swapped_;
};

template <class T>
T big_endian_at(std::string_view bytes, size_t at) {
  return std::byteswap(load_le<T>(as_bytes(bytes).data() + at));
}

// The numbers with which the value of a head or scan entry begins.
class ValuePrefix {
 public:
  ValuePrefix(const Value& value, std::optional<uint64_t> version) {
    bytes_[0] = static_cast<char>(value.kind);
    char* end = storage::write_varint(bytes_ + 1, static_cast<uint64_t>(value.expire_at_ms));
    size_ = static_cast<size_t>((version ? storage::write_varint(end, *version) : end) - bytes_);
  }
  operator std::string_view() const { return {bytes_, size_}; }

 private:
  char bytes_[1 + 2 * storage::kMaxVarintBytes];
  size_t size_;
};

std::string joined(std::initializer_list<std::string_view> parts) {
  std::string all;
  for (const std::string_view part : parts) all += part;
  return all;
}

// The length of what precedes the user's key; 0: the entry has no such key.
size_t bytes_before_key(std::string_view entry_key) {
  size_t before = 0;
  if (entry_key.starts_with(kHeadEntries)) before = kHeadEntries.size();
  if (entry_key.starts_with(kScanEntries)) before = kBeforeScanKey;
  if (entry_key.starts_with(kExpiryEntries)) before = kBeforeExpiryKey;
  return before <= entry_key.size() ? before : 0;
}

bool is_valid(const Value& value) {
  if (value.kind == Kind::kLargeHash) return value.bytes.size() == sizeof(CollectionHead);
  return value.bytes.size() <= limits::kMaxValueBytes;
}

}  // namespace

// The lowest 32 bits of the hash in reverse order, and of those the highest.
uint32_t scan_position(uint64_t key_hash) {
  uint32_t bits = std::byteswap(static_cast<uint32_t>(key_hash));
  bits = (bits & 0x0f0f0f0f) << 4 | (bits >> 4 & 0x0f0f0f0f);
  bits = (bits & 0x33333333) << 2 | (bits >> 2 & 0x33333333);
  bits = (bits & 0x55555555) << 1 | (bits >> 1 & 0x55555555);
  return bits >> (32 - kScanPositionBits);
}

std::string scan_key(uint32_t position) { return joined({kScanEntries, BigEndian(position)}); }

std::string expiry_key(int64_t expire_at_ms, std::string_view key) {
  return joined({kExpiryEntries, BigEndian(expire_at_ms), kZeroByte, key});
}

std::string element_prefix(uint16_t slot, uint64_t generation) {
  return joined({kElementEntries, BigEndian(slot), BigEndian(generation), kZeroByte});
}

std::string session_key(uint64_t id) { return joined({kSessionEntries, BigEndian(id)}); }

void put_head_entry(storage::MemoryRunBuilder& out, std::string_view key, const Value& value, uint64_t version) {
  out.add({kHeadEntries, key}, {ValuePrefix(value, version), value.bytes});
}

void put_scan_entry(storage::MemoryRunBuilder& out, std::string_view key, uint64_t key_hash, const Value& value) {
  out.add({kScanEntries, BigEndian(scan_position(key_hash)), key}, {ValuePrefix(value, std::nullopt)});
}

void erase_key_entries(storage::MemoryRunBuilder& out, std::string_view key, uint64_t key_hash) {
  out.add({kHeadEntries, key}, {}, EntryKind::kTombstone);
  out.add({kScanEntries, BigEndian(scan_position(key_hash)), key}, {}, EntryKind::kTombstone);
}

void put_expiry_entry(storage::MemoryRunBuilder& out, int64_t expire_at_ms, std::string_view key) {
  out.add({kExpiryEntries, BigEndian(expire_at_ms), kZeroByte, key}, {});
}

void erase_expiry_entry(storage::MemoryRunBuilder& out, int64_t expire_at_ms, std::string_view key) {
  out.add({kExpiryEntries, BigEndian(expire_at_ms), kZeroByte, key}, {}, EntryKind::kTombstone);
}

void put_element(storage::MemoryRunBuilder& out, uint16_t slot, uint64_t generation, std::string_view name,
                 std::optional<std::string_view> value) {
  out.add({kElementEntries, BigEndian(slot), BigEndian(generation), kZeroByte, name}, {value.value_or("")},
          value ? EntryKind::kValue : EntryKind::kTombstone);
}

void erase_elements(storage::MemoryRunBuilder& out, uint16_t slot, uint64_t generation) {
  out.add({kElementEntries, BigEndian(slot), BigEndian(generation)}, {}, EntryKind::kPrefixTombstone);
}

std::optional<KeyEntry> decode_key_entry(const storage::Entry& entry) {
  const size_t before = bytes_before_key(entry.key);
  if (before == 0 || entry.key.size() - before > limits::kMaxKeyBytes) return std::nullopt;
  KeyEntry decoded{.key = entry.key.substr(before)};
  if (before == kBeforeExpiryKey) {
    decoded.value.expire_at_ms = big_endian_at<int64_t>(entry.key, kExpiryEntries.size());
    return decoded.value.expire_at_ms > 0 ? std::optional(decoded) : std::nullopt;
  }
  std::string_view rest = entry.value;
  uint64_t kind = 0;
  uint64_t expiry = 0;
  if (!storage::take_varint(rest, kind) || !storage::take_varint(rest, expiry) ||
      kind > static_cast<uint64_t>(Kind::kLargeHash) || expiry > INT64_MAX)
    return std::nullopt;
  decoded.value = {.kind = static_cast<Kind>(kind), .expire_at_ms = static_cast<int64_t>(expiry)};
  if (before == kBeforeScanKey) {
    decoded.position = big_endian_at<uint32_t>(entry.key, kScanEntries.size());
    return decoded;
  }
  if (!storage::take_varint(rest, decoded.version)) return std::nullopt;
  decoded.value.bytes = rest;
  return is_valid(decoded.value) ? std::optional(decoded) : std::nullopt;
}

std::optional<uint64_t> decode_session_key(std::string_view key) {
  if (!key.starts_with(kSessionEntries) || key.size() != kSessionEntries.size() + 8) return std::nullopt;
  return big_endian_at<uint64_t>(key, kSessionEntries.size());
}

bool is_foreign(std::string_view entry_key, const shard::SlotSet& slots) {
  if (const size_t before = bytes_before_key(entry_key)) return !slots.contains(slot_of(entry_key.substr(before)));
  return entry_key.starts_with(kElementEntries) && entry_key.size() >= kElementEntries.size() + 2 &&
         !slots.contains(big_endian_at<uint16_t>(entry_key, kElementEntries.size()) % kSlots);
}

}  // namespace mneme::kv
