// Writes the lengths, strings and packed sequences of a RESTORE payload, and draws one of the legal forms for each.
//
// A writer calls has_defect() wherever a payload can be wrong. A first pass collects these places. A second pass with
// the same seed writes the same payload up to a chosen place, and the defect there.
#pragma once

#include "core/base/text.h"
#include "sim/store/model/finding.h"

namespace mneme::sim {

class PayloadParts {
 public:
  struct Defect {
    std::string_view error;  // A part of the expected reply; empty if there is no defect.
    uint64_t nth = 0;        // Selects one of the places with this error.
  };

  PayloadParts(uint64_t seed, Defect defect) : bits_(seed), defect_(defect) {}

  uint64_t draw(uint64_t count) {
    bits_ = mix(bits_ + 1);
    return bits_ % count;
  }

  // Letters or an integer. Sizes and numbers are often next to the bound of some form.
  std::string draw_word() {
    constexpr size_t kBounds[] = {1, 3, 64, 126, 251, 4096};
    if (draw(2) == 0) return draw_integer();
    size_t size = kBounds[draw(draw(4) == 0 ? std::size(kBounds) : 2)];
    size -= draw(2);
    std::string word(size, static_cast<char>('a' + draw(26)));
    return word;
  }

  std::string draw_integer() {
    constexpr uint64_t kBounds[] = {1, 13, 1U << 7, 1U << 12, 1U << 15, 1U << 23, 1U << 31, uint64_t{1} << 63};
    uint64_t bits = kBounds[draw(std::size(kBounds))];
    bits -= draw(2);
    return std::to_string(static_cast<int64_t>(draw(2) == 0 ? bits : ~bits));
  }

  bool has_defect(std::string_view error) { return places_[error]++ == defect_.nth && error == defect_.error; }
  // How often has_defect() was called for each error.
  const std::map<std::string_view, uint64_t>& places() const { return places_; }

  // These append to `out`.
  void length(uint64_t number) {
    const bool is_wide = draw(16) == 0;
    if (has_defect("a length has an unknown form"))
      out += draw(2) == 0 ? '\x82' : '\xc4';
    else if (number < 0x4000 && !is_wide)
      out += number < 0x40 ? big_endian(number, 1) : big_endian(0x4000 + number, 2);
    else
      out += number <= UINT32_MAX ? '\x80' + big_endian(number, 4) : '\x81' + big_endian(number, 8);
  }

  void string(const std::string& text) {
    if (const auto number = packed_integer(text); number && number->width <= 32 && draw(4) != 0) {
      const size_t form = number->width <= 8 ? 0 : number->width <= 16 ? 1 : 2;
      out += big_endian(0xc0 + form, 1) + little_endian(number->bits, size_t{1} << form);
    } else if (!text.empty() && draw(text.size() > 1000 ? 1 : 4) == 0) {
      compressed(text);
    } else {
      length(text.size());
      out += text;
    }
  }

  void listpack(const Words& items) {
    std::string bytes;
    for (const std::string& word : items) {
      const std::string item = listpack_item(word);
      bytes += item;
      if (has_defect("an item of a listpack has a wrong size")) bytes.append(5, '\0');  // a size has at most five bytes
      const size_t size = item.size() + has_defect("an item of a listpack has a wrong size");
      bytes += size < 0x80 ? big_endian(size, 1) : big_endian(size / 0x80, 1) + big_endian(0x80 + size % 0x80, 1);
    }
    packed("", items.size(), bytes);
  }

  void ziplist(const Words& items) {
    constexpr size_t kHeaderBytes = 10;
    std::string bytes;
    size_t last = 0;  // offset of the latest item
    for (const std::string& word : items) {
      const size_t previous = bytes.size() - last + has_defect("an item of a ziplist has a wrong size");
      last = bytes.size();
      bytes += previous < 0xfe && draw(8) != 0 ? big_endian(previous, 1) : '\xfe' + little_endian(previous, 4);
      bytes += ziplist_item(word);
    }
    packed(little_endian(kHeaderBytes + last, 4), items.size(), bytes);
  }

  void intset(const Words& items) {
    size_t bytes = 2;
    for (const std::string& word : items) bytes = std::max(bytes, std::bit_ceil(packed_integer(word)->width) / 8);
    std::string body = little_endian(bytes + has_defect("an intset has an unknown form"), 4);
    body += little_endian(items.size() + has_defect("a packed sequence has a wrong count"), 4);
    for (const std::string& word : items) body += little_endian(packed_integer(word)->bits, bytes);
    string(has_defect("Bad data format") ? body.substr(0, draw(body.size())) : body);
  }

  static std::string little_endian(uint64_t number, size_t bytes) {
    std::string text;
    for (; text.size() < bytes; number >>= 8) text += static_cast<char>(number);
    return text;
  }

  static std::string big_endian(uint64_t number, size_t bytes) {
    const std::string text = little_endian(number, bytes);
    return {text.rbegin(), text.rend()};
  }

  std::string out;
  size_t decompressed = 0;  // bytes for which the compressed strings in `out` stand

 private:
  struct PackedInteger {
    uint64_t bits;  // in two's complement
    size_t width;   // in bits, with the sign
  };

  static std::optional<PackedInteger> packed_integer(const std::string& word) {
    const int64_t number = parse_integer(word).value_or(0);
    if (std::to_string(number) != word) return {};
    const auto bits = static_cast<uint64_t>(number);
    return PackedInteger{bits, 1 + static_cast<size_t>(std::bit_width(number < 0 ? ~bits : bits))};
  }

  // In LZF, 00 x is the byte x, and e0 n 00 repeats the last byte n + 9 times.
  void compressed(std::string_view text) {
    std::string codes;
    for (size_t at = 0; at < text.size();) {
      const size_t run = at == 0 ? 0 : std::min({text.find_first_not_of(text[at - 1], at), text.size(), at + 264}) - at;
      codes += run < 9 ? std::string{'\0', text[at]} : std::string{'\xe0', static_cast<char>(run - 9), '\0'};
      at += run < 9 ? 1 : run;
    }
    size_t size = text.size() + has_defect("a compressed string is damaged");
    if (has_defect("a compressed string has a wrong length")) size = draw(2) * (88 * codes.size() + 1);
    decompressed += size;
    out += '\xc3';
    length(codes.size());
    length(size);
    out += codes;
  }

  std::string listpack_item(const std::string& word) {
    if (has_defect("an item of a listpack has an unknown form")) return "\xf5";
    if (const auto number = packed_integer(word)) {
      if (number->bits < 0x80) return big_endian(number->bits, 1);
      if (number->width <= 13) return big_endian(0xc000 + number->bits % 0x2000, 2);
      const size_t bytes = (number->width + 7) / 8;
      return bytes > 4 ? '\xf4' + little_endian(number->bits, 8)
                       : big_endian(0xef + bytes, 1) + little_endian(number->bits, bytes);
    }
    if (word.size() >= 0x1000 || draw(16) == 0) return '\xf0' + little_endian(word.size(), 4) + word;
    return (word.size() < 0x40 ? big_endian(0x80 + word.size(), 1) : big_endian(0xe000 + word.size(), 2)) + word;
  }

  std::string ziplist_item(const std::string& word) {
    constexpr std::string_view kFormOfSize = "\xfe\xc0\xf0\xd0";
    if (has_defect("an item of a ziplist has an unknown form")) return draw(2) == 0 ? "\x81" : "\xff";
    if (const auto number = packed_integer(word)) {
      if (number->bits <= 12) return big_endian(0xf1 + number->bits, 1);
      const size_t bytes = (number->width + 7) / 8;
      return bytes > 4 ? '\xe0' + little_endian(number->bits, 8)
                       : kFormOfSize[bytes - 1] + little_endian(number->bits, bytes);
    }
    if (draw(8) == 0) return '\x80' + big_endian(word.size(), 4) + word;
    return (word.size() < 0x40 ? big_endian(word.size(), 1) : big_endian(0x4000 + word.size(), 2)) + word;
  }

  void packed(const std::string& tail_offset, size_t count, const std::string& items) {
    constexpr size_t kUnknown = 0xffff;
    constexpr std::string_view kWrongSize = "a packed sequence has a wrong size";
    const bool is_cut = has_defect("Bad data format");
    if (has_defect("a packed sequence has a wrong count"))
      ++count;
    else if (!is_cut && draw(4) == 0)
      count = kUnknown;
    std::string body = tail_offset + little_endian(count, 2) + items;
    if (is_cut) body.resize(draw(body.size()));
    body += has_defect(kWrongSize) ? '\0' : '\xff';
    body.insert(0, little_endian(4 + body.size() + has_defect(kWrongSize), 4));
    string(has_defect("the value ends too early") ? body.substr(0, draw(6)) : body);
  }

  uint64_t bits_;
  Defect defect_;
  std::map<std::string_view, uint64_t> places_;
};

}  // namespace mneme::sim
