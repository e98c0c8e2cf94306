// The three forms in which Redis packs a sequence of strings and integers into one string. Numbers are little-endian,
// except those that begin in the first byte of an item. A count of 65535 in two bytes means "unknown".
//
//   intset     bytes of each item (4 bytes), count (4); the integers
//
//   listpack   size (4), count (2); the items, each followed by its size in groups of 7 bits; ff
//                0nnnnnnn              integer            10nnnnnn             string of n bytes
//                110nnnnn nnnnnnnn     signed integer     1110nnnn nnnnnnnn    the same
//                f1, f2, f3, f4        2, 3, 4, 8 bytes   f0, n (4)            the same
//
//   ziplist    size (4), offset of the last item (4), count (2); the items, each behind the size of the one before
//              (one byte, or fe and 4 bytes); ff
//                f1 to fd              0 to 12            00nnnnnn             string of n bytes
//                fe, c0, f0, d0, e0    1, 2, 3, 4, 8      01nnnnnn nnnnnnnn    the same
//                                                         80, n (4, big-endian)
#pragma once

#include <variant>

#include "core/kv/commands/dump/primitives.h"

namespace mneme::kv::dump {

enum class Packing : uint8_t { kIntset, kListpack, kZiplist };

// Reads the items of an intset, listpack or ziplist.
//
//   PackedReader items = TRY(PackedReader::open(in, Packing::kListpack));   // takes the next string of `in`
//   while (!items.at_end()) use(TRY(items.word()));
//   TRY(items.finish());
class PackedReader {
 public:
  using Item = std::variant<std::string_view, int64_t>;

  static Result<PackedReader> open(Input& in, Packing packing);

  bool at_end() const { return items_.rest().empty(); }
  Result<Item> next();
  Result<std::string_view> word();  // Converts an integer to text.
  Result<int64_t> integer();
  // Checks that all items were read, and that their number matches the header.
  Result<void> finish() const;

 private:
  PackedReader(Contents& contents, Packing packing, std::string_view bytes)
      : contents_(&contents), packing_(packing), items_(bytes) {}
  Result<void> read_intset_header();
  Result<void> read_list_header();
  Result<Item> next_of_listpack();
  Result<Item> next_of_ziplist();

  Contents* contents_;
  Packing packing_;
  ByteCursor items_;
  std::optional<uint64_t> count_;  // The number of items that the header states, if known.
  uint64_t read_ = 0;
  size_t item_bytes_ = 0;  // In an intset, the size of each item; in a ziplist, that of the previous item.
};

// Servers disagree on the size behind an item of 2^14 - 1, 2^21 - 1 or 2^28 - 1 bytes, and each reads only its own
// form. A string of such a length has no other encoding, so no listpack with it suits all servers.
enum class SizeSuffix : uint8_t {
  kPadded,    // 00 ff ff
  kShortest,  // 7f ff: from Redis 8.8 and Valkey 9.1 on
};
[[nodiscard]] bool depends_on_size_suffix(std::string_view word);

class ListpackWriter {
 public:
  explicit ListpackWriter(SizeSuffix suffix) : suffix_(suffix) {}

  void add(std::string_view word);
  void add(uint64_t number);  // in two's complement
  [[nodiscard]] std::string finish() const;

 private:
  void end_item(size_t begin);

  SizeSuffix suffix_;
  std::string items_;
  size_t count_ = 0;
};

}  // namespace mneme::kv::dump
