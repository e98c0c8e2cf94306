#include "core/kv/pages/bit_kernels.h"

#include <algorithm>
#include <bit>
#include <functional>

#include "core/base/bytes.h"

#ifdef __x86_64__
#include <immintrin.h>
#endif

namespace mneme::kv::bitmaps {

namespace {

uint64_t word_of(std::string_view bytes, size_t at) { return load_le<uint64_t>(as_bytes(bytes).data() + at); }

// The compiler vectorises these three for each function into which they are inlined.
[[gnu::always_inline]] inline uint64_t plain_ones_in(std::string_view bytes) {
  uint64_t ones = 0;
  const size_t words = bytes.size() / 8;
  for (size_t word = 0; word < words; ++word)
    ones += static_cast<uint64_t>(__builtin_popcountll(word_of(bytes, 8 * word)));
  for (const char byte : bytes.substr(8 * words))
    ones += static_cast<uint64_t>(__builtin_popcount(static_cast<uint8_t>(byte)));
  return ones;
}

[[gnu::always_inline]] inline size_t plain_run_of(uint8_t byte, std::string_view bytes) {
  constexpr size_t kStride = 256;
  size_t at = 0;
  for (; at + kStride <= bytes.size(); at += kStride) {
    uint64_t others = 0;
    for (size_t i = 0; i < kStride; i += 8)
      others |= word_of(bytes, at + i) ^ uint64_t { byte } * 0x0101'0101'0101'0101;
    if (others != 0) break;
  }
  while (at < bytes.size() && static_cast<uint8_t>(bytes[at]) == byte) ++at;
  return at;
}

[[gnu::always_inline]] inline void plain_fold_into(char* to, BitOperation operation, std::string_view bytes) {
  if (operation == BitOperation::kAnd) std::transform(bytes.begin(), bytes.end(), to, to, std::bit_and<>());
  if (operation == BitOperation::kOr) std::transform(bytes.begin(), bytes.end(), to, to, std::bit_or<>());
  if (operation == BitOperation::kXor) std::transform(bytes.begin(), bytes.end(), to, to, std::bit_xor<>());
}

#ifdef __x86_64__
// NOLINTBEGIN(portability-simd-intrinsics)
[[gnu::target("avx512f,avx512vpopcntdq,popcnt")]] uint64_t avx512_ones_in(std::string_view bytes) {
  __m512i sums = _mm512_setzero_si512();
  for (; bytes.size() >= sizeof sums; bytes.remove_prefix(sizeof sums))
    sums += _mm512_popcnt_epi64(_mm512_loadu_si512(bytes.data()));
  uint64_t ones = plain_ones_in(bytes);
  for (int lane = 0; lane < 8; ++lane) ones += static_cast<uint64_t>(sums[lane]);
  return ones;
}

// Looks each half of a byte up in a table (Mula, Kurz and Lemire, "Faster population counts using AVX2 instructions").
[[gnu::target("avx2,popcnt")]] uint64_t avx2_ones_in(std::string_view bytes) {
  constexpr size_t kStride = 256;  // so that no byte of a sum overflows
  const __m256i table = _mm256_broadcastsi128_si256(_mm_setr_epi8(0, 1, 1, 2, 1, 2, 2, 3, 1, 2, 2, 3, 2, 3, 3, 4));
  const __m256i low = _mm256_set1_epi8(0x0f);
  __m256i sums = _mm256_setzero_si256();
  for (; bytes.size() >= kStride; bytes.remove_prefix(kStride)) {
    __m256i ones = _mm256_setzero_si256();
    for (size_t at = 0; at < kStride; at += sizeof ones) {
      const __m256i part = _mm256_loadu_si256(reinterpret_cast<const __m256i*>(&bytes[at]));
      ones = _mm256_add_epi8(ones, _mm256_add_epi8(_mm256_shuffle_epi8(table, part & low),
                                                   _mm256_shuffle_epi8(table, _mm256_srli_epi16(part, 4) & low)));
    }
    sums += _mm256_sad_epu8(ones, _mm256_setzero_si256());
  }
  return static_cast<uint64_t>(sums[0] + sums[1] + sums[2] + sums[3]) + plain_ones_in(bytes);
}
// NOLINTEND(portability-simd-intrinsics)

[[gnu::target("avx2")]] size_t avx2_run_of(uint8_t byte, std::string_view bytes) { return plain_run_of(byte, bytes); }
[[gnu::target("avx2")]] void avx2_fold_into(char* to, BitOperation operation, std::string_view bytes) {
  plain_fold_into(to, operation, bytes);
}
#endif

}  // namespace

Instructions widest_instructions() {
#ifdef __x86_64__
  if (__builtin_cpu_supports("avx512vpopcntdq")) return Instructions::kAvx512;
  if (__builtin_cpu_supports("avx2")) return Instructions::kAvx2;
#endif
  return Instructions::kPlain;
}

uint64_t ones_in(std::string_view bytes, [[maybe_unused]] Instructions with) {
#ifdef __x86_64__
  if (with != Instructions::kPlain) return with == Instructions::kAvx512 ? avx512_ones_in(bytes) : avx2_ones_in(bytes);
#endif
  return plain_ones_in(bytes);
}

size_t run_of(uint8_t byte, std::string_view bytes, [[maybe_unused]] Instructions with) {
#ifdef __x86_64__
  if (with != Instructions::kPlain) return avx2_run_of(byte, bytes);
#endif
  return plain_run_of(byte, bytes);
}

void fold_into(char* to, BitOperation operation, std::string_view bytes, [[maybe_unused]] Instructions with) {
#ifdef __x86_64__
  if (with != Instructions::kPlain) return avx2_fold_into(to, operation, bytes);
#endif
  plain_fold_into(to, operation, bytes);
}

}  // namespace mneme::kv::bitmaps
