#include "cmd/heap/node_heap.h"

#include <malloc.h>
#include <sys/resource.h>

#include <algorithm>
#include <cstdlib>

#include "cmd/common/process.h"

namespace mneme::cmd {

void NodeHeap::use_in_process() {
  // Under `ulimit -d`, each slab and each large block can be a mapping. Linux allows 65,530 mappings by default.
  constexpr size_t kLargestCap = 2048 * limits::kMiB;
  constexpr size_t kMaxMappings = 16384;  // The share of the mappings that large blocks may take.
  constexpr size_t kLeastMappedBytes = 32 * limits::kKiB;
  ::mallopt(M_ARENA_MAX, 1);  // each further arena would keep free memory of its own, and 64 MiB of addresses
  rlimit data{};
  rlimit addresses{};
  ::getrlimit(RLIMIT_DATA, &data);
  ::getrlimit(RLIMIT_AS, &addresses);
  if (addresses.rlim_cur != RLIM_INFINITY) return;
  const bool is_capped = data.rlim_cur <= kLargestCap;
  // glibc's heap shrinks only at its top, so the holes that evicted values leave there would go on counting.
  if (is_capped)
    ::mallopt(M_MMAP_THRESHOLD, static_cast<int>(std::max(kLeastMappedBytes, data.rlim_cur / kMaxMappings)));
  of_process = new NodeHeap(memory_of_machine(), is_capped);  // blocks are released until the process ends
}

void* NodeHeap::allocate(size_t bytes) {
  if (void* block = small_.allocate(bytes)) return block;
  return is_capped_ ? long_.allocate(bytes) : std::malloc(bytes);
}

void NodeHeap::release(void* block) {
  if (small_.owns(block)) return small_.release(block);
  if (is_capped_)
    long_.release(block);
  else
    std::free(block);
}

}  // namespace mneme::cmd
