// Takes eight bytes at a time, each through a table of its own. Boost.CRC takes one, which is four times slower.
#include "core/kv/commands/dump/checksum.h"

#include <array>

#include "core/base/bytes.h"

namespace mneme::kv::dump {

namespace {

// kCrcTables[n][byte]: the checksum of that byte, followed by n zeros.
constexpr auto kCrcTables = [] {
  constexpr uint64_t kReflectedPolynomial = 0x95ac9329ac4bc9b5;
  std::array<std::array<uint64_t, 256>, 8> tables{};
  for (size_t byte = 0; byte < 256; ++byte) {
    uint64_t crc = byte;
    for (auto& table : tables) {
      for (int bit = 0; bit < 8; ++bit) crc = crc >> 1 ^ (crc & 1) * kReflectedPolynomial;
      table[byte] = crc;
    }
  }
  return tables;
}();

}  // namespace

uint64_t crc64(std::string_view bytes, uint64_t before) {
  uint64_t crc = before;
  for (; bytes.size() >= 8; bytes.remove_prefix(8)) {
    const uint64_t word = crc ^ load_le<uint64_t>(as_bytes(bytes).data());
    crc = 0;
    for (size_t at = 0; at < 8; ++at) crc ^= kCrcTables[7 - at][word >> 8 * at & 0xff];
  }
  for (const uint8_t byte : as_bytes(bytes)) crc = crc >> 8 ^ kCrcTables[0][(crc ^ byte) & 0xff];
  return crc;
}

}  // namespace mneme::kv::dump
