// Sends the allocations of the program `mneme` through sim::MemoryLedger. Outside a simulation that has a ledger, they
// go to the C library, or in a node to NodeHeap. The linker sends the program's own calls of
// mmap(), munmap() and madvise() here (--wrap).
//
// A sanitizer keeps its `operator new`, which finds more errors, so such builds count only mappings.
#include <sys/mman.h>

#include <new>

#include "cmd/heap/node_heap.h"
#include "core/fiber/stack.h"
#include "sim/world/memory_ledger.h"

using mneme::cmd::NodeHeap;
using mneme::sim::MemoryLedger;

#ifdef __SANITIZE_THREAD__
// A data race ends the node, so every test notices it.
extern "C" const char* __tsan_default_options() { return "halt_on_error=1"; }
#elif !MNEME_ADDRESS_SANITIZER
// The library's other forms, for arrays and without exceptions, call these.
[[gnu::noinline]] void* operator new(size_t bytes) {
  NodeHeap* const heap = NodeHeap::of_process;
  void* block = heap != nullptr ? heap->allocate(bytes) : MemoryLedger::allocate(bytes);
  if (block == nullptr) throw std::bad_alloc();
  return block;
}
[[gnu::noinline]] void operator delete(void* block) noexcept {
  NodeHeap* const heap = NodeHeap::of_process;
  if (heap != nullptr)
    heap->release(block);
  else
    MemoryLedger::release(block);
}
[[gnu::noinline]] void operator delete(void* block, size_t /*bytes*/) noexcept { operator delete(block); }
#endif

extern "C" {

decltype(::mmap) real_mmap asm("__real_mmap"), counted_mmap asm("__wrap_mmap");
decltype(::munmap) real_munmap asm("__real_munmap"), counted_munmap asm("__wrap_munmap");
decltype(::madvise) real_madvise asm("__real_madvise"), counted_madvise asm("__wrap_madvise");

[[gnu::used]] void* counted_mmap(void* hint, size_t bytes, int protection, int flags, int file, off_t offset) noexcept {
  void* address = real_mmap(hint, bytes, protection, flags, file, offset);
  // Stacks are not counted, because the machines of a world share one pool of them.
  if (address != MAP_FAILED && (flags & (MAP_ANONYMOUS | MAP_STACK)) == MAP_ANONYMOUS)
    MemoryLedger::mapped(address, bytes);
  return address;
}

[[gnu::used]] int counted_munmap(void* address, size_t bytes) noexcept {
  MemoryLedger::unmapping(address);
  return real_munmap(address, bytes);
}

[[gnu::used]] int counted_madvise(void* address, size_t bytes, int advice) noexcept {
  if (advice != MADV_DONTNEED) return real_madvise(address, bytes, advice);
  MemoryLedger::measure_mappings();
  const int result = real_madvise(address, bytes, advice);
  MemoryLedger::measure_mappings();
  return result;
}
}
