// Loops over the bytes of bitmaps. Each uses the widest instructions that the processor has, with equal results.
#pragma once

#include <cstdint>
#include <string_view>

namespace mneme::kv::bitmaps {

enum class Instructions : uint8_t { kPlain, kAvx2, kAvx512 };
[[nodiscard]] Instructions widest_instructions();

[[nodiscard]] uint64_t ones_in(std::string_view bytes, Instructions with = widest_instructions());
// The number of leading bytes that equal `byte`.
[[nodiscard]] size_t run_of(uint8_t byte, std::string_view bytes, Instructions with = widest_instructions());

enum class BitOperation : uint8_t { kAnd, kOr, kXor };
// to[i] = to[i] OPERATION bytes[i]
void fold_into(char* to, BitOperation operation, std::string_view bytes, Instructions with = widest_instructions());

}  // namespace mneme::kv::bitmaps
