#include "core/kv/stored/layout.h"

#include <bit>

#include "core/kv/stored/deadline_format.h"
#include "core/kv/stored/totals.h"
#include "core/store/limits.h"

namespace mneme::kv {

namespace {

using storage::EntryKind;

// A number as part of a key.
template <class T>
class BigEndian {
 public:
  explicit BigEndian(T number) : swapped_(std::byteswap(number)) {}
  operator std::string_view() const { return {reinterpret_cast<const char*>(&swapped_), sizeof swapped_}; }

 private:
  T swapped_;
};

constexpr uint8_t kLongSpace = 255;

class SpaceBytes {
 public:
  explicit SpaceBytes(Space space) {
    bytes_[0] = static_cast<uint8_t>(std::min<Space>(space, kLongSpace));
    store_le(bytes_ + 1, std::byteswap(space));
  }
  operator std::string_view() const { return as_text({bytes_, bytes_[0] == kLongSpace ? sizeof bytes_ : 1}); }

 private:
  uint8_t bytes_[1 + sizeof(Space)];
};

Space read_space(Reader& in) {
  const uint8_t first = in.u8();
  return first == kLongSpace ? std::byteswap(in.u64()) : first;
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

// Decodes the key of a head, scan or expiry entry. Returns nullopt for other keys.
std::optional<KeyEntry> decode_entry_key(std::string_view entry_key) {
  Reader in(entry_key);
  const auto type = static_cast<char>(in.u8());
  if (type != kHeadEntries[0] && type != kScanEntries[0] && type != kExpiryEntries[0]) return std::nullopt;
  KeyEntry decoded;
  if (type == kExpiryEntries[0]) decoded.due_ms = std::byteswap(in.i64());
  decoded.space = read_space(in);
  if (type == kScanEntries[0]) decoded.position = std::byteswap(in.u32());
  decoded.key = as_text(in.raw(in.remaining()));
  return in.ok() && decoded.key.size() <= limits::kMaxKeyBytes ? std::optional(decoded) : std::nullopt;
}

bool is_valid(const Value& value) {
  if (value.kind == Kind::kLargeString)
    return value.bytes.size() == CollectionHead::kStringBytes &&
           CollectionHead::decode(value.bytes).length - 1 < limits::kMaxStringBytes;
  if (value.kind == Kind::kLargeTimedHash)
    return value.bytes.size() == sizeof(CollectionHead) && CollectionHead::decode(value.bytes).deadlines.count > 0 &&
           value.field_times().first_ms > 0;
  if (value.kind == Kind::kPackedTimedHash && !PackedHash::is_valid(value)) return false;
  if (is_large(value.kind)) return value.bytes.size() == CollectionHead::kBytes;
  return value.bytes.size() <= limits::kMaxValueBytes;
}

}  // namespace

HeadKey::HeadKey(Space space, std::string_view key) {
  const SpaceBytes space_bytes(space);
  for (const std::string_view part : {kHeadEntries, std::string_view(space_bytes), key})
    bytes_.insert(bytes_.end(), part.begin(), part.end());
}

PageKey::PageKey(Generation generation, Space space, uint64_t page) {
  const auto add = [this](std::string_view part) { size_ += part.copy(bytes_ + size_, part.size()); };
  add(kPageEntries);
  add(BigEndian(generation.bits));
  add(SpaceBytes(space));
  add(std::string_view(BigEndian(page)).substr(2));
}

// Reverses the lowest 32 bits of the hash, and returns the highest kScanPositionBits of the result.
uint32_t scan_position(uint64_t key_hash) {
  uint32_t bits = std::byteswap(static_cast<uint32_t>(key_hash));
  bits = (bits & 0x0f0f0f0f) << 4 | (bits >> 4 & 0x0f0f0f0f);
  bits = (bits & 0x33333333) << 2 | (bits >> 2 & 0x33333333);
  bits = (bits & 0x55555555) << 1 | (bits >> 1 & 0x55555555);
  return bits >> (32 - kScanPositionBits);
}

std::string scan_prefix(Space space) { return joined({kScanEntries, SpaceBytes(space)}); }

std::string scan_key(Space space, uint32_t position) {
  return joined({kScanEntries, SpaceBytes(space), BigEndian(position)});
}

std::string expiry_key(Space space, int64_t expire_at_ms, std::string_view key) {
  return joined({kExpiryEntries, BigEndian(expire_at_ms), SpaceBytes(space), key});
}

std::string element_prefix(Space space, uint16_t slot, Generation generation) {
  return joined({kElementEntries, BigEndian(slot), BigEndian(generation.bits), SpaceBytes(space)});
}

std::string session_key(uint64_t id) { return joined({kSessionEntries, BigEndian(id)}); }

void put_head_entry(storage::MemoryRunBuilder& out, Space space, std::string_view key, const Value& value,
                    uint64_t version) {
  out.add({kHeadEntries, SpaceBytes(space), key}, {ValuePrefix(value, version), value.bytes});
}

void put_scan_entry(storage::MemoryRunBuilder& out, Space space, std::string_view key, uint64_t key_hash,
                    const Value& value) {
  out.add({kScanEntries, SpaceBytes(space), BigEndian(scan_position(key_hash)), key},
          {ValuePrefix({.kind = value.kind, .expire_at_ms = value.end_ms()}, std::nullopt)});
}

void erase_key_entries(storage::MemoryRunBuilder& out, Space space, std::string_view key, uint64_t key_hash) {
  out.add({kHeadEntries, SpaceBytes(space), key}, {}, EntryKind::kTombstone);
  out.add({kScanEntries, SpaceBytes(space), BigEndian(scan_position(key_hash)), key}, {}, EntryKind::kTombstone);
}

void put_expiry_entry(storage::MemoryRunBuilder& out, Space space, std::string_view key, const Value& value) {
  std::string end;
  if (value.end_ms() != value.due_ms()) storage::append_varint(end, static_cast<uint64_t>(value.end_ms()));
  out.add({kExpiryEntries, BigEndian(value.due_ms()), SpaceBytes(space), key}, {end});
}

void erase_expiry_entry(storage::MemoryRunBuilder& out, Space space, int64_t expire_at_ms, std::string_view key) {
  out.add({kExpiryEntries, BigEndian(expire_at_ms), SpaceBytes(space), key}, {}, EntryKind::kTombstone);
}

void put_element(storage::MemoryRunBuilder& out, Space space, uint16_t slot, Generation generation,
                 std::string_view name, std::optional<std::string_view> value) {
  out.add({kElementEntries, BigEndian(slot), BigEndian(generation.bits), SpaceBytes(space), name}, {value.value_or("")},
          value ? EntryKind::kValue : EntryKind::kTombstone);
}

void erase_elements(storage::MemoryRunBuilder& out, uint16_t slot, Generation generation) {
  if (generation.is_paged())
    return out.add({kPageEntries, BigEndian(generation.bits)}, {}, EntryKind::kPrefixTombstone);
  out.add({kElementEntries, BigEndian(slot), BigEndian(generation.bits)}, {}, EntryKind::kPrefixTombstone);
}

std::optional<KeyEntry> decode_key_entry(const storage::Entry& entry) {
  std::optional<KeyEntry> found = decode_entry_key(entry.key);
  if (!found) return std::nullopt;
  KeyEntry& decoded = *found;
  std::string_view rest = entry.value;
  if (entry.key[0] == kExpiryEntries[0]) {
    auto end_ms = static_cast<uint64_t>(decoded.due_ms);
    if (decoded.due_ms <= 0 || (!rest.empty() && !storage::take_varint(rest, end_ms)) || end_ms > INT64_MAX)
      return std::nullopt;
    decoded.value.expire_at_ms = static_cast<int64_t>(end_ms);
    return found;
  }
  uint64_t kind = 0;
  uint64_t expiry = 0;
  if (!storage::take_varint(rest, kind) || !storage::take_varint(rest, expiry) ||
      kind > static_cast<uint64_t>(kLastKind) || expiry > INT64_MAX)
    return std::nullopt;
  decoded.value = {.kind = static_cast<Kind>(kind), .expire_at_ms = static_cast<int64_t>(expiry)};
  if (entry.key[0] == kScanEntries[0]) return found;
  if (!storage::take_varint(rest, decoded.version)) return std::nullopt;
  decoded.value.bytes = rest;
  return is_valid(decoded.value) ? std::optional(decoded) : std::nullopt;
}

std::optional<ElementKey> decode_element_key(std::string_view key) {
  Reader in(key);
  if (as_text(in.raw(1)) != kElementEntries) return std::nullopt;
  const uint16_t slot = std::byteswap(in.u16());
  in.u64();  // the generation
  const Space space = read_space(in);
  if (!in.ok()) return std::nullopt;
  const size_t name_at = key.size() - in.remaining();
  return ElementKey{slot, space, key.substr(0, name_at), key.substr(name_at)};
}

std::optional<PageAddress> decode_page_key(std::string_view key) {
  Reader in(key);
  if (as_text(in.raw(1)) != kPageEntries) return std::nullopt;
  PageAddress address{{std::byteswap(in.u64())}, read_space(in), uint64_t{std::byteswap(in.u16())} << 32};
  address.page |= std::byteswap(in.u32());
  return in.ok() ? std::optional(address) : std::nullopt;
}

std::optional<uint64_t> decode_session_key(std::string_view key) {
  if (!key.starts_with(kSessionEntries) || key.size() != kSessionEntries.size() + 8) return std::nullopt;
  return std::byteswap(Reader(key.substr(kSessionEntries.size())).u64());
}

bool is_foreign(std::string_view entry_key, const Ownership& ownership) {
  auto lacks = [&](Space space, uint16_t slot) {
    return !ownership.spaces.contains(space) || !ownership.slots.contains(slot % kSlots);
  };
  if (const auto entry = decode_entry_key(entry_key)) return lacks(entry->space, ownership.rules.slot_of(entry->key));
  if (const auto page = decode_page_key(entry_key))
    return lacks(page->space, page->generation.home()) &&
           !std::ranges::binary_search(ownership.moved, page->generation.bits);
  const auto element = decode_element_key(entry_key);
  return element && lacks(element->space, element->slot);
}

}  // namespace mneme::kv
