// The allocator of a node under `ulimit -d`. That limit counts all writable pages, so freed memory must be unmapped.
#pragma once

#include "cmd/common/long_blocks.h"
#include "cmd/common/small_blocks.h"

namespace mneme::cmd {

class CappedHeap {
 public:
  // For `operator new`. Null unless use_under_data_limit() has found a limit.
  static inline CappedHeap* of_process = nullptr;
  // Under such a limit, also makes glibc map each long block on its own. Call it before there are threads.
  static void use_under_data_limit();

  // As malloc() and free(). release() also takes blocks of malloc().
  void* allocate(size_t bytes);
  void release(void* block);

 private:
  explicit CappedHeap(size_t limit) : small_(limit) {}

  SmallBlocks small_;
  LongBlocks long_;
};

}  // namespace mneme::cmd
