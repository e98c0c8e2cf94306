// How a stream lies in the fields of one collection, which is sorted bytewise by name. Part of the formats of files.
//
//   field          name                             value
//   header         00                               last id, greatest deleted id, removed entries, last serial
//   group          01, name                         serial, last delivered id, entries read + 1 (0: unknown)
//   consumer       02, serial of the group, name    serial, time when last seen; from cluster version 4 on also the
//                                                   time of its last delivery + 2 (1: never)
//   consumer name  03, serial of the consumer       name
//   pending entry  04, serial of the group, id      serial of the consumer, time of delivery, number of deliveries
//   ownership      05, serial of the consumer, id   empty; one for each pending entry
//   entry          id                               number of words; then each field and value: length, bytes
//
// An id is two numbers, and times are log time. A serial is a number that identifies a group or consumer within its
// stream, so long names are not repeated in each pending entry. Numbers are encoded so that they sort bytewise:
//
//   0 to 239       one byte, 08 to f7
//   greater        f7 + n, then the n significant bytes, the highest first
//
// So entries come last, and each list that a command needs is a range of ranks, whose size needs no counter. The name
// of an entry with a generated id has 8 bytes.
//
// XADD writes only its entry, because the stream's last id and its number of added entries follow from the header and
// the entries together. A missing header is all zeros. A stream without entries has a header, so its key stays.
#pragma once

#include <bit>
#include <string>
#include <string_view>

#include "core/kv/commands/streams/id.h"

namespace mneme::kv::streams {

enum class Section : uint8_t { kHeader, kGroups, kConsumers, kConsumerNames, kPending, kOwnership };

inline constexpr uint8_t kFirstNumberByte = 0x08;
inline constexpr uint8_t kLastShortNumberByte = 0xf7;

inline void append_part(std::string& out, uint64_t number) {
  if (number <= kLastShortNumberByte - kFirstNumberByte) {
    out += static_cast<char>(kFirstNumberByte + number);
    return;
  }
  int bytes = 8 - std::countl_zero(number) / 8;
  out += static_cast<char>(kLastShortNumberByte + bytes);
  while (bytes-- > 0) out += static_cast<char>(number >> (8 * bytes));
}
inline void append_part(std::string& out, int64_t number) { append_part(out, static_cast<uint64_t>(number)); }
inline void append_part(std::string& out, Section section) { out += static_cast<char>(section); }
inline void append_part(std::string& out, std::string_view bytes) { out += bytes; }
inline void append_part(std::string& out, EntryId id) {
  append_part(out, id.ms);
  append_part(out, id.sequence);
}

// Makes a name or a value: encoded(Section::kPending, group.serial, id).
template <class... Parts>
std::string encoded(const Parts&... parts) {
  std::string out;
  (append_part(out, parts), ...);
  return out;
}

// Reads the parts of a name or a value. Beyond the end, numbers are 0 and bytes are empty.
class Decoder {
 public:
  explicit Decoder(std::string_view bytes) : rest_(bytes) {}

  uint64_t number() {
    if (rest_.empty()) return 0;
    const auto first = static_cast<uint8_t>(bytes(1)[0]);
    if (first <= kLastShortNumberByte) return uint64_t{first} - kFirstNumberByte;
    uint64_t number = 0;
    for (const char byte : bytes(first - kLastShortNumberByte)) number = number << 8 | static_cast<uint8_t>(byte);
    return number;
  }
  int64_t time_ms() { return static_cast<int64_t>(number()); }
  EntryId id() { return {number(), number()}; }
  std::string_view bytes(size_t size) {
    const std::string_view taken = rest_.substr(0, size);
    rest_.remove_prefix(taken.size());
    return taken;
  }

 private:
  std::string_view rest_;
};

}  // namespace mneme::kv::streams
