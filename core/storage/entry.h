// An entry of a sorted run: a key with its value, or a tombstone. Keys are compared bytewise.
//
// Encoding, the same in memory and in files. A varint has 7 bits in each byte, lowest first; bit 7 means "more follow".
//
//   varint  key length * 4 + kind
//   varint  value length
//           key, value
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace mneme::storage {

// The numbers are part of the format.
enum class EntryKind : uint8_t {
  kValue = 0,
  kTombstone = 1,  // hides the key in all older runs
  // No key that begins with this one will be read or written again, so a merge drops all such keys. Readers need not
  // know about it.
  kPrefixTombstone = 2,
};

struct Entry {
  std::string_view key;
  std::string_view value;
  EntryKind kind = EntryKind::kValue;
};

// Keys that begin with this byte are looked up one by one, so filters know them.
inline constexpr char kFilteredKey = 'k';
// Keys that begin with this byte end with the number of a part (parts.h), and filters know them without it. All other
// keys are read only through cursors.
inline constexpr char kPartedKey = 'g';

// Returns the key without the number of the part, or an empty view if the entry is not a part.
inline std::string_view prefix_of_part(const Entry& entry) {
  const bool is_part = entry.key.starts_with(kPartedKey) && entry.kind == EntryKind::kValue;
  return entry.key.substr(0, is_part ? entry.key.size() - 1 : 0);
}

inline constexpr size_t kMaxVarintBytes = 10;

// Returns the end of the written bytes.
inline char* write_varint(char* to, uint64_t number) {
  for (; number >= 0x80; number >>= 7) *to++ = static_cast<char>(number | 0x80);
  *to++ = static_cast<char>(number);
  return to;
}

inline void append_varint(std::string& out, uint64_t number) {
  char bytes[kMaxVarintBytes];
  out.append(bytes, static_cast<size_t>(write_varint(bytes, number) - bytes));
}

// The two take_ functions remove what they have read from `rest`. They return false if the bytes are malformed or
// incomplete.
[[nodiscard]] inline bool take_varint(std::string_view& rest, uint64_t& number) {
  number = 0;
  for (unsigned shift = 0; shift < 64 && !rest.empty(); shift += 7) {
    const auto byte = static_cast<uint8_t>(rest.front());
    rest.remove_prefix(1);
    number |= static_cast<uint64_t>(byte & 0x7f) << shift;
    if (byte < 0x80) return true;
  }
  return false;
}

[[nodiscard]] inline bool take_entry(std::string_view& rest, Entry& entry) {
  uint64_t first = 0, value_size = 0;
  if (!take_varint(rest, first) || !take_varint(rest, value_size)) return false;
  const uint64_t key_size = first >> 2;
  if ((first & 3) == 3 || key_size > rest.size() || value_size > rest.size() - key_size) return false;
  // NOLINTNEXTLINE(bugprone-suspicious-stringview-data-usage)
  entry = {{rest.data(), key_size}, {rest.data() + key_size, value_size}, static_cast<EntryKind>(first & 3)};
  rest.remove_prefix(key_size + value_size);
  return true;
}

// Writes the two lengths of an entry, at most 2 * kMaxVarintBytes. Returns the end of the written bytes.
inline char* write_entry_head(char* to, size_t key_size, size_t value_size, EntryKind kind) {
  return write_varint(write_varint(to, key_size << 2 | static_cast<size_t>(kind)), value_size);
}

inline void append_entry(std::string& out, const Entry& entry) {
  char head[2 * kMaxVarintBytes];
  const char* end = write_entry_head(head, entry.key.size(), entry.value.size(), entry.kind);
  out.append(head, static_cast<size_t>(end - head)).append(entry.key).append(entry.value);
}

}  // namespace mneme::storage
