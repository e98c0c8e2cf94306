#include "cmd/common/capped_heap.h"

#include <malloc.h>
#include <sys/resource.h>

namespace mneme::cmd {

void CappedHeap::use_under_data_limit() {
  // Each slab and each long block can be a mapping, of which Linux allows 65,530 by default.
  constexpr size_t kLargestLimit = 2048 * limits::kMiB;
  rlimit data{};
  rlimit addresses{};  // would count the reserved ones
  ::getrlimit(RLIMIT_DATA, &data);
  ::getrlimit(RLIMIT_AS, &addresses);
  if (data.rlim_cur > kLargestLimit || addresses.rlim_cur != RLIM_INFINITY) return;
  ::mallopt(M_MMAP_THRESHOLD, LongBlocks::kLeastBytes);
  of_process = new CappedHeap(data.rlim_cur);  // blocks are released until the process ends
}

void* CappedHeap::allocate(size_t bytes) {
  void* block = small_.allocate(bytes);
  return block != nullptr ? block : long_.allocate(bytes);
}

void CappedHeap::release(void* block) { small_.owns(block) ? small_.release(block) : long_.release(block); }

}  // namespace mneme::cmd
