// The RDB file of Redis and Valkey. core/kv/commands/dump has its lengths, strings and values.
//
//   "REDIS" and the version in four digits, or "VALKEY" and three
//   records: an Opcode with its fields; or an Encoding, the key as a string, and the value
//   Opcode::kEnd; from version 5 on, the CRC-64 of all bytes before, little-endian, or 0 if the writer made none
#pragma once

#include <cstdint>

namespace mneme::backup::rdb {

enum class Opcode : uint8_t {
  kSlotSizes = 244,      // three lengths
  kLibrary = 245,        // a string with the code of functions
  kModuleData = 247,     // encoded like the value of a module
  kIdleTime = 248,       // a length, for the next key
  kFrequency = 249,      // a byte, for the next key
  kRemark = 250,         // two strings
  kDatabaseSizes = 251,  // two lengths
  kExpiryMs = 252,       // a Unix time in 8 bytes, little-endian, for the next key
  kExpirySeconds = 253,  // the same in 4 bytes
  kDatabase = 254,       // a length, for all further keys
  kEnd = 255,
};

}  // namespace mneme::backup::rdb
