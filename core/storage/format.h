// The format of a sorted file, version 1. Integers are little-endian.
//
//   data blocks, index page, data blocks, index page, ..., filter pages, top block, footer
//
// Everything before the footer is a block:
//
//   size
//      n  the content, or its compressed form (LZ4's block format)
//      4  length of the content if it is compressed, otherwise 0
//      8  XXH3 of the n + 4 bytes. Its seed is made of the file's identity and the block's offset, so a reader detects
//         blocks of another file and blocks in the wrong place
//
// A data block has entries (entry.h) in the order of their keys. An index page has one entry for each of the data
// blocks before it, and the top block has one for each index page. The key of such an entry is not less than any key in
// its block, and less than all later keys; the last one is the file's last key. The value is the block's offset and its
// size with the trailer, as two varints.
//
// The filter is a Bloom filter over the keys that begin with kFilteredKey and the prefixes of parts (entry.h), in lines
// of 64 bytes. A key sets one bit in each of the 8 words of one line (FilterProbe). A page has 64 lines, the last page
// may have fewer. Filter pages are not compressed, so their places can be computed.
//
// Footer:
//
//   offset size
//        0    8  magic "MNEMESRT"
//        8    4  format version (1)
//       12    4  reserved, 0
//       16    8  identity: a random number, which stays the same when the file is copied to another node
//       24    8  number of entries
//       32    8  bytes of all entries before compression
//       40    8  offset of the first filter page
//       48    8  number of filter lines
//       56    8  offset of the top block
//       64    8  XXH3 of bytes 0 to 63
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "core/base/error.h"
#include "core/base/hash.h"
#include "core/store/limits.h"

namespace mneme::storage {

inline constexpr uint32_t kSortedFileVersion = 1;
inline constexpr size_t kBlockTrailerBytes = 12;
inline constexpr size_t kFooterBytes = 72;
inline constexpr size_t kFilterLineBytes = 64;
inline constexpr size_t kFilterPageLines = 64;
// The bound on the content of a block. The largest entry is a shard map.
inline constexpr size_t kMaxBlockBytes = limits::kMaxMapBytes + limits::kMiB;

// Where a block is in its file.
struct BlockPlace {
  uint64_t offset = 0;
  uint64_t size = 0;  // Includes the trailer.

  uint64_t end() const { return offset + size; }
};

// Appends a block that will be at `offset` in the file. Compresses the content if `compress` is set and that saves an
// eighth.
void append_block(std::string& out, std::string_view content, uint64_t identity, uint64_t offset, bool compress);
// Verifies a block and returns its content, which is in `stored` or `buffer`. Fails with kCorrupt.
Result<std::string_view> open_block(std::string_view stored, uint64_t identity, uint64_t offset, std::string& buffer);
// Like open_block(), for a data block, which must consist of whole entries.
Result<std::string_view> open_entries(std::string_view stored, uint64_t identity, uint64_t offset, std::string& buffer);

struct Footer {
  uint64_t identity = 0;
  uint64_t entries = 0;
  uint64_t entry_bytes = 0;
  uint64_t filter_offset = 0;
  uint64_t filter_lines = 0;
  uint64_t top_offset = 0;

  void encode(std::string& out) const;
  // `bytes` are the last kFooterBytes of a file of `file_bytes`. Fails with kCorrupt, or with kUnsupported if a later
  // release wrote the file.
  static Result<Footer> decode(std::string_view bytes, uint64_t file_bytes);

  uint64_t filter_pages() const { return (filter_lines + kFilterPageLines - 1) / kFilterPageLines; }
  BlockPlace filter_page(uint64_t number) const;
};

// XXH3 of bytes that arrive in chunks.
class FileHash {
 public:
  FileHash();
  ~FileHash();
  FileHash(const FileHash&) = delete;
  FileHash& operator=(const FileHash&) = delete;

  void add(std::string_view bytes);
  uint64_t value() const;

 private:
  void* state_;  // an XXH3_state_t
};

// The bits of one key in a filter.
class FilterProbe {
 public:
  explicit FilterProbe(std::string_view key) : hash_(xxh3(key)) {}

  uint64_t line(uint64_t lines) const {
    return static_cast<uint64_t>(static_cast<unsigned __int128>(hash_) * lines >> 64);
  }
  void set_in(char* line) const {
    const uint64_t bits = mix(hash_);
    for (size_t word = 0; word < 8; ++word) {
      const uint64_t bit = bits >> (6 * word) & 63;
      line[8 * word + bit / 8] = static_cast<char>(line[8 * word + bit / 8] | 1 << bit % 8);
    }
  }
  bool is_set_in(const char* line) const {
    const uint64_t bits = mix(hash_);
    uint64_t all = 1;
    for (size_t word = 0; word < 8; ++word)
      all &= load_le<uint64_t>(reinterpret_cast<const uint8_t*>(line) + 8 * word) >> (bits >> (6 * word) & 63);
    return all != 0;
  }

  bool operator==(const FilterProbe&) const = default;

 private:
  uint64_t hash_;
};

// The lines of a filter with about `bits` for each key.
[[nodiscard]] std::string make_filter(std::span<const FilterProbe> keys, size_t bits);

}  // namespace mneme::storage
