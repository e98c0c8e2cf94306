#include "core/fiber/stack.h"

#include <sys/mman.h>

#include "core/base/check.h"

#if MNEME_ADDRESS_SANITIZER
#include <sanitizer/asan_interface.h>
#endif

namespace mneme::fiber {

namespace {
constexpr int kGuardInstall = 102;  // MADV_GUARD_INSTALL, since Linux 6.13
constexpr size_t kStacksPerMapping = 16;

// mprotect() splits the mapping, and a process may have only 65,530 of them. MADV_GUARD_INSTALL marks the pages in the
// page table instead, so it is tried first.
bool guard(void* area, size_t bytes) {
  return ::madvise(area, bytes, kGuardInstall) == 0 || ::mprotect(area, bytes, PROT_NONE) == 0;
}

// Clears the AddressSanitizer poison that the previous fiber left on a recycled stack: its outermost frames never
// returned. The poison belongs to the addresses, so even a new mapping may have some.
void forget_frames([[maybe_unused]] const Stack& stack) {
#if MNEME_ADDRESS_SANITIZER
  __asan_unpoison_memory_region(stack.base, stack.size);
#endif
}

// Only with MAP_GROWSDOWN does Linux take the pages for stack. Otherwise `ulimit -d` counts them all, although a fiber
// touches a few. The kernel does not merge such mappings, so each has several stacks. The guard keeps it from growing.
std::vector<Stack> map_stacks(size_t stack_bytes) {
  const size_t stride = stack_bytes + Stack::kGuardBytes;
  std::vector<Stack> stacks(kStacksPerMapping);
  void* mapped = ::mmap(nullptr, stacks.size() * stride, PROT_READ | PROT_WRITE,
                        MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE | MAP_STACK | MAP_GROWSDOWN, -1, 0);
  CHECK(mapped != MAP_FAILED);
  for (auto* area = static_cast<std::byte*>(mapped); Stack& stack : stacks) {
    CHECK(guard(area, Stack::kGuardBytes));
    stack = {area + Stack::kGuardBytes, stack_bytes};
    area += stride;
  }
  return stacks;
}
}  // namespace

Stack StackPool::take() {
  if (free_.empty()) {
    free_ = map_stacks(stack_bytes_);
    all_.insert(all_.end(), free_.begin(), free_.end());
  }
  const Stack stack = free_.back();
  free_.pop_back();
  forget_frames(stack);
  return stack;
}

StackPool::~StackPool() {
  for (const Stack& stack : all_) ::munmap(stack.base - Stack::kGuardBytes, stack.size + Stack::kGuardBytes);
}

}  // namespace mneme::fiber
