// The allocator of a node: slabs for the reactor's small blocks, and glibc for the rest.
//
// `ulimit -d` counts all writable pages, so under that limit freed memory is also unmapped.
#pragma once

#include "cmd/heap/long_blocks.h"
#include "cmd/heap/small_blocks.h"

namespace mneme::cmd {

class NodeHeap {
 public:
  // The heap that `operator new` uses. Null until use_in_process() has created it.
  static inline NodeHeap* of_process = nullptr;
  // Call this on the reactor's thread, before other threads start. Does nothing under `ulimit -v`, because that limit
  // would count the addresses that the heap reserves.
  static void use_in_process();

  // These work like malloc() and free(). release() also takes blocks from malloc().
  void* allocate(size_t bytes);
  void release(void* block);
  bool give_back_some() { return small_.give_back_some(); }

 private:
  NodeHeap(size_t capacity, bool is_capped) : is_capped_(is_capped), small_(capacity, is_capped) {}

  const bool is_capped_;
  SmallBlocks small_;
  LongBlocks long_;  // Used only if is_capped_.
};

}  // namespace mneme::cmd
