// Numbers as bytes, for struct and cmsgpack.
#pragma once

#include <bit>

#include "core/script/library/support.h"

namespace mneme::script {

// Bytes beyond the eighth are 0.
inline void add_unsigned(TextBuilder& out, uint64_t value, size_t size, std::endian order) {
  char* bytes = out.extend(size);
  for (size_t i = 0; i < size; ++i, value >>= 8) {
    bytes[order == std::endian::little ? i : size - 1 - i] = static_cast<char>(value);
  }
}

inline uint64_t read_unsigned(std::string_view bytes, std::endian order) {
  uint64_t value = 0;
  for (size_t i = 0; i < bytes.size(); ++i) {
    value = value << 8 | static_cast<uint8_t>(bytes[order == std::endian::big ? i : bytes.size() - 1 - i]);
  }
  return value;
}

inline int64_t read_signed(std::string_view bytes, std::endian order) {
  const size_t unused = 64 - 8 * std::clamp<size_t>(bytes.size(), 1, 8);
  return static_cast<int64_t>(read_unsigned(bytes, order) << unused) >> unused;
}

// IEEE 754, in 4 or 8 bytes.
inline void add_real(TextBuilder& out, double value, size_t size, std::endian order) {
  value = with_plain_nan(value);
  const uint64_t bits = size == 4 ? std::bit_cast<uint32_t>(static_cast<float>(value)) : std::bit_cast<uint64_t>(value);
  add_unsigned(out, bits, size, order);
}

inline double read_real(std::string_view bytes, std::endian order) {
  const uint64_t bits = read_unsigned(bytes, order);
  return bytes.size() == 4 ? std::bit_cast<float>(static_cast<uint32_t>(bits)) : std::bit_cast<double>(bits);
}

}  // namespace mneme::script
