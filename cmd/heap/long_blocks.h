// Keeps a few large blocks from glibc for reuse, in a process that runs under `ulimit -d`.
//
// Under that limit, each large block is a mapping of its own (node_heap.h). A command that changes a long value
// allocates one block and frees one, and faulting new pages in takes twice as long as the command itself.
//
// Any thread may call the functions. None uses `new`.
#pragma once

#include <array>
#include <cstddef>
#include <mutex>

#include "core/store/limits.h"

namespace mneme::cmd {

class LongBlocks {
 public:
  static constexpr size_t kLeastBytes = 256 * limits::kKiB;

  LongBlocks() = default;
  ~LongBlocks();
  LongBlocks(const LongBlocks&) = delete;
  LongBlocks& operator=(const LongBlocks&) = delete;

  // These work like malloc() and free().
  void* allocate(size_t bytes);
  void release(void* block);

 private:
  void* take_spare(size_t bytes);  // Returns null if no spare block has about that size.
  void free_spares();

  std::mutex mutex_;
  std::array<void*, 3> spares_{};  // the newest first; each may be null
};

}  // namespace mneme::cmd
