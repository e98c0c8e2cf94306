#include "core/kv/commands/dump/primitives.h"

#include <fmt/format.h>
#include <liblzf/lzf.h>

#include <algorithm>
#include <bit>

#include "core/base/bytes.h"
#include "core/kv/commands/sets/member_table.h"
#include "core/store/limits.h"

namespace mneme::kv::dump {

void put_length(std::string& out, uint64_t length) {
  Writer writer(out);
  if (length < 0x40) {
    writer.u8(static_cast<uint8_t>(length));
  } else if (length < 0x4000) {
    writer.u16(std::byteswap(static_cast<uint16_t>(0x4000 | length)));
  } else if (length <= UINT32_MAX) {
    writer.u8(0x80);
    writer.u32(std::byteswap(static_cast<uint32_t>(length)));
  } else {
    writer.u8(0x81);
    writer.u64(std::byteswap(length));
  }
}

void put_string(std::string& out, std::string_view text) {
  put_length(out, text.size());
  out += text;
}

std::unexpected<Error> malformed(std::string_view why) {
  return fail(ErrorCode::kCorrupt, fmt::format("Bad data format: {}", why));
}

std::unexpected<Error> not_supported(std::string_view what) {
  return fail(ErrorCode::kUnsupported, fmt::format("{} are not supported", what));
}

Result<void> check_names(Args names, std::string_view what, const Budget& budget, size_t max_bytes) {
  for (const std::string_view name : names) TRY(check_size(name.size(), max_bytes, what));
  MemberTable seen(names.size());
  for (const std::string_view name : names) {
    budget.step(Budget::kItemBytes + name.size() / 8, Budget::kItemBytes);
    if (seen.find(name) != nullptr) return malformed(fmt::format("a {} occurs twice", what));
    seen.add({name});
  }
  return {};
}

Result<void> check_size(size_t bytes, size_t limit, std::string_view what) {
  if (bytes <= limit) return {};
  return fail(ErrorCode::kTooLarge,
              fmt::format("a {} of {} bytes exceeds maximum allowed size of {} bytes", what, bytes, limit));
}

Result<std::string_view> ByteCursor::bytes(uint64_t count) {
  if (count > rest_.size()) return malformed("the value ends too early");
  const std::string_view taken = rest_.substr(0, count);
  rest_.remove_prefix(count);
  return taken;
}

Result<uint64_t> ByteCursor::big_endian(size_t count) {
  const std::string_view digits = TRY(bytes(count));
  uint64_t number = 0;
  for (const uint8_t digit : as_bytes(digits)) number = number << 8 | digit;
  return number;
}

Result<uint64_t> ByteCursor::little_endian(size_t count) {
  return std::byteswap(TRY(big_endian(count))) >> (64 - 8 * count);
}

Result<int64_t> ByteCursor::signed_little_endian(size_t count) {
  return static_cast<int64_t>(std::byteswap(TRY(big_endian(count)))) >> (64 - 8 * count);
}

Result<uint64_t> ByteCursor::length_from(uint8_t first) {
  if (first < 0x40) return first;
  if (first < 0x80) return (first & 0x3fU) << 8 | TRY(byte());
  if (first > 0x81) return malformed("a length has an unknown form");
  return big_endian(first == 0x80 ? 4 : 8);
}

Result<std::string_view> Input::string() {
  const uint8_t first = TRY(byte());
  if (first == 0xc3) return decompress();
  if (first < 0xc0 || first > 0xc3) return bytes(TRY(length_from(first)));
  return contents.keep(std::to_string(TRY(signed_little_endian(size_t{1} << (first - 0xc0)))));
}

Result<std::string_view> Input::decompress() {
  constexpr uint64_t kMaxRatio = 88;  // three bytes of LZF repeat at most 264
  const uint64_t compressed_size = TRY(length());
  const uint64_t size = TRY(length());
  const std::string_view compressed = TRY(bytes(compressed_size));
  // Also refuses empty input, of which liblzf would read one byte.
  if (size == 0 || size > kMaxRatio * compressed_size || std::max(size, compressed_size) > UINT32_MAX)
    return malformed("a compressed string has a wrong length");
  TRY(charge(budget_.decompressed, size));
  TRY(check_size(size, limits::kMaxLargeCommandBytes, "string"));  // liblzf cannot pause
  budget_.step(size, size);
  std::string text(size, '\0');
  if (lzf_decompress(compressed.data(), compressed.size(), text.data(), text.size()) != size)
    return malformed("a compressed string is damaged");
  return contents.keep(std::move(text));
}

Result<void> Input::end_element(bool are_last) {
  if (!take || contents.words.empty() || (!are_last && std::max(budget_.unpacked, budget_.decompressed) < part_bytes))
    return {};
  TRY(take(contents));
  contents.forget_words();
  budget_.unpacked = budget_.decompressed = 0;
  return {};
}

Result<void> Input::pass_chunk(std::string_view chunk) {
  contents.words.push_back(chunk);
  return end_element(/*are_last=*/true);
}

// Decompresses LZF in chunks. liblzf would need room for the whole output, although a repetition reaches back only 8
// KiB.
//
//   000nnnnn                      n + 1 literal bytes follow
//   nnnddddd [mmmmmmmm] dddddddd  n + m + 2 bytes are repeated from the distance d + 1; m only if n is 7
Result<void> Input::pass_compressed() {
  constexpr size_t kWindowBytes = 8192;
  const uint64_t compressed_size = TRY(length());
  uint64_t left = TRY(length());
  TRY(check_size(left, limits::kMaxStringBytes, "string"));
  std::string text;
  for (ByteCursor in(TRY(bytes(compressed_size))); !in.rest().empty() && text.size() <= left;) {
    const size_t code = TRY(in.byte());
    if (code < 32) {
      text += TRY(in.bytes(code + 1));
    } else {
      size_t count = code / 32 + 2;
      if (code / 32 == 7) count += TRY(in.byte());
      const size_t distance = code % 32 * 256 + TRY(in.byte()) + 1;
      if (distance > text.size()) return malformed("a compressed string is damaged");
      for (; count > 0; --count) text += text[text.size() - distance];
    }
    if (text.size() < part_bytes + kWindowBytes) continue;
    TRY(pass_chunk(std::string_view(text).substr(0, part_bytes)));
    text.erase(0, part_bytes);
    left -= part_bytes;
  }
  if (text.size() != left) return malformed("a compressed string is damaged");
  return pass_chunk(text);
}

Result<void> Input::pass_string() {
  if (rest().starts_with('\xc3')) {
    TRY(byte());
    return pass_compressed();
  }
  std::string_view text = TRY(string());
  TRY(check_size(text.size(), limits::kMaxStringBytes, "string"));
  for (; text.size() > part_bytes; text.remove_prefix(part_bytes)) TRY(pass_chunk(text.substr(0, part_bytes)));
  return pass_chunk(text);
}

Result<void> Input::charge(uint64_t& spent, uint64_t bytes) const {
  if (bytes > budget_.limit - spent)
    return fail(ErrorCode::kTooLarge,
                fmt::format("the unpacked value exceeds maximum allowed size of {} bytes", budget_.limit));
  spent += bytes;
  return {};
}

Result<void> Input::spend(size_t bytes) {
  TRY(charge(budget_.unpacked, Budget::kItemBytes + bytes));
  budget_.step(Budget::kItemBytes + bytes, Budget::kItemBytes);
  return {};
}

Result<void> Input::spend_on_bytes(size_t bytes) {
  budget_.step(bytes, bytes);
  return charge(budget_.decompressed, bytes);
}

Result<void> Input::read_whole_string() { return add_word(TRY(string()), budget_.string_bytes); }

Result<void> Input::add_word(std::string_view word, size_t max_bytes) {
  TRY(check_size(word.size(), max_bytes, "string"));
  TRY(spend(word.size()));
  contents.words.push_back(word);
  return {};
}

}  // namespace mneme::kv::dump
