// The payload of DUMP and RESTORE: one value as in Redis's RDB files.
//
//   bytes   content
//   1       the Encoding
//   ...     the value, made of the lengths and strings of primitives.h
//   2       the RDB version of the writer, little-endian
//   8       CRC-64/Jones of all bytes before, little-endian
//
// A new RDB version only adds encodings, so decode() accepts every version, and refuses the encodings that it does not
// know.
#pragma once

#include "core/base/error.h"
#include "core/kv/commands/dump/contents.h"
#include "core/kv/costs/meter.h"
#include "core/store/limits.h"

namespace mneme::kv::dump {

// "n times" is a length n with n items behind it. Ziplists, listpacks and intsets are strings (packed.h).
enum class Encoding : uint8_t {
  kString = 0,
  kList = 1,           // n times a string
  kSet = 2,            // the same
  kSortedSetText = 3,  // n times a string, and a score as text behind one byte of length
  kHash = 4,           // n times two strings
  kSortedSet = 5,      // n times a string, and a score in the 8 bytes of IEEE 754
  kModule = 7,         // a length that names the type, then the module's own bytes; see document_format.h
  kListZiplist = 10,
  kSetIntset = 11,
  kSortedSetZiplist = 12,  // members and scores in turn
  kHashZiplist = 13,
  kListOfZiplists = 14,  // n times a ziplist
  kStream1 = 15,         // stream_format.h
  kHashListpack = 16,
  kSortedSetListpack = 17,
  kListOfNodes = 18,  // n times the length 1 and an element, or the length 2 and a listpack
  kStream2 = 19,
  kSetListpack = 20,
  kStream3 = 21,
  kExpiringHashOfValkey = 22,  // n times two strings, and an expiry in 8 bytes; -1: never
  // Valkey 9 gives other meanings to the remaining numbers.
  kExpiringHash =
      24,  // a time in 8 bytes; n times a length (0: never; else 1 + the expiry - that time) and two strings
  kExpiringHashListpack = 25,  // 8 bytes, then a listpack with field, value and expiry in turn; 0: never
  kStream4 = 26,
  kStream5 = 27,
};

// Bounds the time and memory of decode(), because a short payload can stand for a huge value.
struct Budget {
  static constexpr uint64_t kItemBytes = 32;
  static constexpr uint64_t kWorkOfByte = 4;  // see core/kv/costs/work.h

  uint64_t limit = 0;         // Bounds `decompressed` and `unpacked`, each on its own.
  uint64_t decompressed = 0;  // bytes
  uint64_t unpacked = 0;      // The bytes of all words, plus kItemBytes for each word and other item.
  // The max sizes of a string value, a member of a set or sorted set, any other word of a collection, a stream entry.
  size_t string_bytes = limits::kMaxValueBytes;
  size_t member_bytes = limits::kMaxArgumentBytes;
  size_t element_bytes = limits::kMaxArgumentBytes;
  size_t entry_bytes = limits::kMaxStreamEntryBytes;
  Meter* meter = nullptr;        // If set, decode() may throw or suspend.
  bool allows_deadlines = true;  // Whether hash fields may have a time to live.
  bool allows_documents = true;
  bool charges_parsing = false;  // Whether the parsing of documents is charged to `meter`.

  // Tells the meter that `bytes` were processed, and that `new_bytes` of memory were allocated.
  void step(uint64_t bytes, uint64_t new_bytes = 0) const {
    if (meter == nullptr) return;
    meter->spend_unpriced(kWorkOfByte * bytes);
    meter->reserve(new_bytes);
    meter->check();
  }
};

// The result is a value that commands could have made, within the limits on names and values. It has views of
// `payload`. The message of an error is a reply without its prefix:
//   kCorrupt      the payload is malformed
//   kUnsupported  Mneme has no such values
//   kTooLarge     the value exceeds the budget or a limit
Result<Contents> decode(std::string_view payload, Budget& budget);

// Like decode(), but needs little memory, however large the value is. take() gets the words, scores and entries, about
// `part_bytes` at a time; a string arrives in chunks, one word each. The result has the rest: the type, and a stream's
// extent and groups. The caller must call check_checksum(). A name that occurs in two parts is not detected.
using TakePart = std::function<Result<void>(const Contents& part)>;
Result<Contents> decode_in_parts(std::string_view payload, size_t part_bytes, const TakePart& take);
Result<void> check_checksum(std::string_view payload, const Budget& budget = {});

// Returns a payload that Redis 7.0 and later can read; only Valkey 9 reads that of a hash with deadlines. Compresses
// nothing, because the output of LZF may differ between replicas.
[[nodiscard]] std::string encode(const Contents& contents);

inline constexpr size_t kFooterBytes = 10;
inline constexpr uint16_t kWrittenVersion = 10;
inline constexpr uint16_t kFirstVersionOfValkey = 80;  // until its release 9, Valkey has the versions of Redis
// Appends the version and the checksum.
[[nodiscard]] std::string with_footer(std::string body, uint16_t version = kWrittenVersion);

}  // namespace mneme::kv::dump
