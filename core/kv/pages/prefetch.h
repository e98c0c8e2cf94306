// Asks the CPU to load memory into its caches.
#pragma once

namespace mneme::kv {

inline void prefetch_line(const void* address) {
  __builtin_prefetch(address);
  // GCC takes a function that only prefetches for one without effects, and removes its calls.
  asm volatile("");
}

}  // namespace mneme::kv
