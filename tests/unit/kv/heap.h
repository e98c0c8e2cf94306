// Measures the heap, for tests that memory is freed.
#pragma once

#include <malloc.h>

#include <cstdint>

namespace mneme::kv::testing {

// Bytes that this process has allocated and not freed. Constant under AddressSanitizer, which has its own allocator.
inline int64_t heap_bytes() {
  const struct mallinfo2 heap = mallinfo2();
  return static_cast<int64_t>(heap.uordblks + heap.hblkhd);
}

}  // namespace mneme::kv::testing
