// The scores of sorted sets: binary floating-point numbers other than NaN, as text and as stored bytes.
//
// All conversions are correctly rounded and use no locale, so every replica gets the same result.
#pragma once

#include <array>
#include <bit>
#include <cstdint>
#include <cstring>
#include <optional>
#include <string_view>

#include "core/base/check.h"
#include "core/protocol/double_text.h"

namespace mneme::kv {

// A number as eight big-endian bytes, which sort as the numbers do.
class SortableBytes {
 public:
  explicit SortableBytes(uint64_t number) : bytes_(std::bit_cast<Bytes>(std::byteswap(number))) {}

  operator std::string_view() const { return {bytes_.data(), bytes_.size()}; }

  static uint64_t decode(std::string_view bytes) {
    uint64_t number = 0;
    CHECK(bytes.size() == sizeof number);
    std::memcpy(&number, bytes.data(), sizeof number);
    return std::byteswap(number);
  }

 private:
  static_assert(std::endian::native == std::endian::little);
  using Bytes = std::array<char, sizeof(uint64_t)>;

  Bytes bytes_;
};

inline constexpr uint64_t kSignOfScore = uint64_t{1} << 63;

// The stored form: the bits of IEEE 754 with the sign inverted, and for a negative score all others too. -0 becomes 0.
[[nodiscard]] inline SortableBytes encode_score(double score) {
  const auto bits = std::bit_cast<uint64_t>(score);
  return SortableBytes(score < 0 ? ~bits : bits | kSignOfScore);
}

[[nodiscard]] inline double decode_score(std::string_view bytes) {
  const uint64_t bits = SortableBytes::decode(bytes);
  return std::bit_cast<double>((bits & kSignOfScore) != 0 ? bits ^ kSignOfScore : ~bits);
}

// Accepts what ZADD does: "1.5", "+2e3", "0x1p-2", "-inf", "Infinity". Refuses NaN, spaces, and a number that would be
// rounded to zero or infinity.
[[nodiscard]] std::optional<double> parse_score(std::string_view text);

enum class OutOfRange : uint8_t { kRefuse, kRound };

// Accepts what Redis does in SORT (kRefuse) and as the bound of a range (kRound): spaces may precede the number, a
// zero byte ends the text, and the empty text is 0.
[[nodiscard]] std::optional<double> parse_loose_score(std::string_view text, OutOfRange out_of_range);

// A score as Valkey 9.1 prints it: "3", "0.1", "1e+20", "-inf". With `is_old`, as Redis 7.0 does: 17 significant
// digits.
class ScoreText {
 public:
  explicit ScoreText(double score, bool is_old = false);
  operator std::string_view() const { return {text_.data(), size_}; }

 private:
  protocol::DoubleBuffer text_;
  size_t size_;
};

}  // namespace mneme::kv
