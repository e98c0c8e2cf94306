#include "core/kv/commands/dump/packed.h"

#include <algorithm>
#include <bit>

#include "core/base/bytes.h"

namespace mneme::kv::dump {

namespace {

constexpr size_t kUnknownCount = UINT16_MAX;
constexpr char kEndOfItems = '\xff';

// The bytes behind an item of a listpack. For the greatest size that two or more groups can hold, Redis 7 writes one
// more group, which is zero.
std::string size_suffix(size_t size, SizeSuffix form) {
  int groups = 1;
  if (size >= 0x80)
    while ((size + (form == SizeSuffix::kPadded ? 1 : 0)) >> (7 * groups) != 0) ++groups;
  std::string suffix;
  while (groups-- > 0) suffix += static_cast<char>((size >> (7 * groups) & 0x7f) | (suffix.empty() ? 0 : 0x80));
  return suffix;
}

// Also accepts a suffix without the extra zero group, as Redis 8.8 and Valkey 9.1 write it.
Result<void> skip_size_suffix(ByteCursor& in, size_t size) {
  uint64_t stated = TRY(in.byte());
  for (int groups = 1; stated < size && groups < 5; ++groups) stated = stated << 7 | (TRY(in.byte()) & 0x7fU);
  if (stated != size) return malformed("an item of a listpack has a wrong size");
  return {};
}

Result<PackedReader::Item> read_listpack_item(ByteCursor& in) {
  const uint8_t first = TRY(in.byte());
  if (first < 0x80) return int64_t{first};
  if (first < 0xc0) return TRY(in.bytes(first & 0x3fU));
  if (first < 0xf0) {
    const int64_t low_bits = (first & 0x0f) << 8 | TRY(in.byte());
    if (first >= 0xe0) return TRY(in.bytes(low_bits));
    return first < 0xd0 ? low_bits : low_bits - 0x1000;
  }
  if (first > 0xf4) return malformed("an item of a listpack has an unknown form");
  if (first > 0xf0) return TRY(in.signed_little_endian(first == 0xf4 ? 8 : first - 0xef));
  const uint64_t size = TRY(in.little_endian(4));
  return TRY(in.bytes(size));
}

Result<PackedReader::Item> read_ziplist_item(ByteCursor& in) {
  const uint8_t first = TRY(in.byte());
  if (first <= 0x80) return TRY(in.bytes(TRY(in.length_from(first))));
  if (first >= 0xf1 && first <= 0xfd) return int64_t{first - 0xf1};
  switch (first) {
    case 0xfe: return TRY(in.signed_little_endian(1));
    case 0xc0: return TRY(in.signed_little_endian(2));
    case 0xf0: return TRY(in.signed_little_endian(3));
    case 0xd0: return TRY(in.signed_little_endian(4));
    case 0xe0: return TRY(in.signed_little_endian(8));
    default: return malformed("an item of a ziplist has an unknown form");
  }
}

}  // namespace

Result<PackedReader> PackedReader::open(Input& in, Packing packing) {
  PackedReader reader(in.contents, packing, TRY(in.string()));
  TRY(packing == Packing::kIntset ? reader.read_intset_header() : reader.read_list_header());
  return reader;
}

Result<void> PackedReader::read_intset_header() {
  item_bytes_ = TRY(items_.little_endian(4));
  count_ = TRY(items_.little_endian(4));
  if (item_bytes_ != 2 && item_bytes_ != 4 && item_bytes_ != 8) return malformed("an intset has an unknown form");
  return {};
}

Result<void> PackedReader::read_list_header() {
  const size_t size = items_.rest().size();
  const uint64_t stated_size = TRY(items_.little_endian(4));
  if (packing_ == Packing::kZiplist) TRY(items_.bytes(4));
  if (const uint64_t count = TRY(items_.little_endian(2)); count != kUnknownCount) count_ = count;
  const std::string_view rest = items_.rest();
  if (stated_size != size || !rest.ends_with(kEndOfItems)) return malformed("a packed sequence has a wrong size");
  items_ = ByteCursor(rest.substr(0, rest.size() - 1));
  return {};
}

Result<PackedReader::Item> PackedReader::next() {
  ++read_;
  if (packing_ == Packing::kIntset) return TRY(items_.signed_little_endian(item_bytes_));
  return packing_ == Packing::kListpack ? next_of_listpack() : next_of_ziplist();
}

Result<PackedReader::Item> PackedReader::next_of_listpack() {
  const size_t left = items_.rest().size();
  const Item item = TRY(read_listpack_item(items_));
  TRY(skip_size_suffix(items_, left - items_.rest().size()));
  return item;
}

Result<PackedReader::Item> PackedReader::next_of_ziplist() {
  const size_t left = items_.rest().size();
  uint64_t previous = TRY(items_.byte());
  if (previous == 0xfe) previous = TRY(items_.little_endian(4));
  if (previous != item_bytes_) return malformed("an item of a ziplist has a wrong size");
  const Item item = TRY(read_ziplist_item(items_));
  item_bytes_ = left - items_.rest().size();
  return item;
}

Result<std::string_view> PackedReader::word() {
  const Item item = TRY(next());
  if (const auto* number = std::get_if<int64_t>(&item)) return contents_->keep(std::to_string(*number));
  return std::get<std::string_view>(item);
}

Result<int64_t> PackedReader::integer() {
  const Item item = TRY(next());
  if (const auto* number = std::get_if<int64_t>(&item)) return *number;
  return malformed("a string stands in place of an integer");
}

Result<void> PackedReader::finish() const {
  if (!at_end() || count_.value_or(read_) != read_) return malformed("a packed sequence has a wrong count");
  return {};
}

bool depends_on_size_suffix(std::string_view word) {
  const size_t size = 1 + sizeof(uint32_t) + word.size();
  return std::has_single_bit(size + 1) &&
         size_suffix(size, SizeSuffix::kPadded) != size_suffix(size, SizeSuffix::kShortest);
}

void ListpackWriter::add(std::string_view word) {
  const size_t begin = items_.size();
  Writer out(items_);
  if (word.size() < 0x40) {
    out.u8(static_cast<uint8_t>(0x80 | word.size()));
  } else if (word.size() < 0x1000) {
    out.u16(std::byteswap(static_cast<uint16_t>(0xe000 | word.size())));
  } else {
    out.u8(0xf0);
    out.u32(static_cast<uint32_t>(word.size()));
  }
  out.raw(word);
  end_item(begin);
}

void ListpackWriter::add(uint64_t number) {
  const size_t begin = items_.size();
  Writer out(items_);
  if (number < 0x80) {
    out.u8(static_cast<uint8_t>(number));
  } else if (number <= INT16_MAX) {
    out.u8(0xf1);
    out.u16(static_cast<uint16_t>(number));
  } else {
    out.u8(0xf4);
    out.u64(number);
  }
  end_item(begin);
}

void ListpackWriter::end_item(size_t begin) {
  items_ += size_suffix(items_.size() - begin, suffix_);
  ++count_;
}

std::string ListpackWriter::finish() const {
  const size_t size = sizeof(uint32_t) + sizeof(uint16_t) + items_.size() + 1;
  std::string bytes;
  bytes.reserve(size);
  Writer out(bytes);
  out.u32(static_cast<uint32_t>(size));
  out.u16(static_cast<uint16_t>(std::min(count_, kUnknownCount)));
  out.raw(items_);
  bytes += kEndOfItems;
  return bytes;
}

}  // namespace mneme::kv::dump
