// The parts of the table `cjson`, which has the interface and the error texts of Lua CJSON 2.1.0.
#pragma once

#include "core/script/library/support.h"

namespace mneme::script {

// The upvalue of all functions of one table. The settings lie in Lua's heap, so changes end with the run.
struct JsonSettings {
  enum Switch : uint8_t { kOff, kOn, kNull };

  // An array is too sparse if its highest index exceeds both sparse_safe and sparse_ratio times its elements.
  int sparse_as_object = kOff;
  int sparse_ratio = 2;  // 0: no array is too sparse
  int sparse_safe = 10;
  int encode_depth = kMaxNesting;
  int decode_depth = kMaxNesting;
  int digits = NumberText::kLuaDigits;
  int keep_buffer = kOn;              // has no effect
  int encode_invalid_numbers = kOff;  // NaN and infinity
  int decode_invalid_numbers = kOn;   // also hexadecimal numbers, and a leading + or 0
};

// The bytes that have a short escape, and the letters that follow the backslash.
inline constexpr std::string_view kJsonEscaped = "\"\\/\b\f\n\r\t";
inline constexpr std::string_view kJsonEscapes = "\"\\/bfnrt";

int cjson_encode(lua_State* lua);
int cjson_decode(lua_State* lua);

}  // namespace mneme::script
