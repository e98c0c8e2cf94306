#include "core/base/hash.h"

#include <array>

#define XXH_INLINE_ALL
#include <xxhash.h>

namespace mneme {

namespace {

// Table n has the CRC of a byte that n zero bytes follow, so 8 bytes take one step ("slicing by 8").
constexpr std::array<std::array<uint16_t, 256>, 8> make_crc16_tables() {
  std::array<std::array<uint16_t, 256>, 8> tables{};
  for (unsigned i = 0; i < 256; ++i) {
    unsigned crc = i << 8;
    for (auto& table : tables) {
      for (int bit = 0; bit < 8; ++bit) crc = (crc & 0x8000) ? (crc << 1) ^ 0x1021 : crc << 1;
      table[i] = static_cast<uint16_t>(crc);
    }
  }
  return tables;
}

constexpr auto kCrc16Tables = make_crc16_tables();

uint16_t crc16(std::string_view text) {
  ByteView bytes = as_bytes(text);
  unsigned crc = 0;
  for (; bytes.size() >= 8; bytes = bytes.subspan(8)) {
    crc = kCrc16Tables[7][bytes[0] ^ crc >> 8] ^ kCrc16Tables[6][bytes[1] ^ (crc & 0xff)];
    for (size_t i = 2; i < 8; ++i) crc ^= kCrc16Tables[7 - i][bytes[i]];
  }
  for (const uint8_t byte : bytes) crc = (crc << 8) ^ kCrc16Tables[0][((crc >> 8) ^ byte) & 0xff];
  return static_cast<uint16_t>(crc);
}

}  // namespace

uint64_t xxh3(ByteView bytes, uint64_t seed) { return XXH3_64bits_withSeed(bytes.data(), bytes.size(), seed); }

uint16_t slot_of(std::string_view key) {
  if (size_t open = key.find('{'); open != std::string_view::npos) {
    size_t close = key.find('}', open + 1);
    if (close != std::string_view::npos && close > open + 1) key = key.substr(open + 1, close - open - 1);
  }
  return crc16(key) % kSlots;
}

}  // namespace mneme
