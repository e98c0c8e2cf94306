// CRC-64/Jones, the checksum of Redis's payloads.
#pragma once

#include <cstdint>
#include <string_view>

namespace mneme::kv::dump {

// `before`: the result for the bytes that precede these.
[[nodiscard]] uint64_t crc64(std::string_view bytes, uint64_t before = 0);

}  // namespace mneme::kv::dump
