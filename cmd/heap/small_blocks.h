// An allocator of blocks up to 4 KiB. Each slab of 64 KiB has blocks of one size. Empty slabs go back to the kernel.
//
// glibc takes a tenth of a node's time, because a pipeline frees more blocks at once than its thread cache holds. It
// also shrinks its heap only at the top. When a node evicts millions of fields, some log entries stay among them. The
// node then holds 460 MiB for 210 in use, in holes that are too small for a long value.
//
// Only the thread that created the allocator can allocate, so no lock is needed. Any thread may release blocks. No
// function uses `new`.
#pragma once

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>

namespace mneme::cmd {

class SmallBlocks {
 public:
  static constexpr size_t kMaxBytes = 4096;

  // Reserves address space for `capacity` bytes, or none if the system refuses. If `protects` is true, an empty slab
  // also becomes inaccessible, so `ulimit -d` does not count it.
  SmallBlocks(size_t capacity, bool protects);
  ~SmallBlocks();
  SmallBlocks(const SmallBlocks&) = delete;
  SmallBlocks& operator=(const SmallBlocks&) = delete;

  void* allocate(size_t bytes);  // Returns null if the size is too large, memory has run out, or another thread calls.
  bool owns(const void* block) const {
    return reinterpret_cast<uintptr_t>(block) - reinterpret_cast<uintptr_t>(base_) < capacity_;
  }
  void release(void* block);
  // Freeing the last blocks of a large table empties thousands of slabs at once, and returning them all to the kernel
  // would stop the thread for a tenth of a second. So a large heap returns only a few slabs between two calls of this
  // function. Returns true if more slabs are waiting.
  bool give_back_some();
  size_t held_bytes() const { return held_slabs_ * kSlabBytes; }  // Slabs that have not gone back to the kernel.

 private:
  static constexpr size_t kSlabBytes = 65'536;
  static constexpr size_t kGranule = alignof(std::max_align_t);
  static constexpr size_t kMaxSpares = 32;
  static constexpr size_t kSlabsAtOnce = 64;
  static constexpr size_t kSlabsOfLargeHeap = 4096;

  struct Slab {
    Slab* previous;  // The previous slab in a list of with_room_.
    Slab* next;      // The next slab in that list, or in a list of empty slabs.
    void* freed;     // The free list: each freed block points to the next one.
    uint32_t block_bytes;
    uint32_t untouched;  // offset of the blocks that were never used
    uint32_t used;       // The number of blocks in use.

    bool is_full() const { return freed == nullptr && untouched + block_bytes > kSlabBytes; }
  };

  char* memory_of(const Slab& slab) const { return base_ + (&slab - slabs_) * kSlabBytes; }
  Slab* slab_with_room(uint32_t block_bytes);
  Slab* take_empty();
  void release_own(void* block);
  void give_back(Slab& slab);
  void link(Slab& slab);
  void unlink(Slab& slab);

  static inline thread_local const SmallBlocks* of_thread_ = nullptr;

  const bool protects_;
  char* base_ = nullptr;
  size_t capacity_ = 0;
  Slab* slabs_ = nullptr;
  std::atomic<void*> returned_ = nullptr;  // Blocks that other threads have released; each points to the next one.
  // Lists of slabs with free blocks, indexed by block size / kGranule.
  std::array<Slab*, kMaxBytes / kGranule + 1> with_room_{};
  Slab* spare_ = nullptr;   // Empty slabs that keep their memory.
  Slab* closed_ = nullptr;  // Empty slabs that have gone back to the kernel.
  size_t spares_ = 0;
  size_t given_back_ = 0;  // Slabs returned to the kernel since the last give_back_some().
  size_t held_slabs_ = 0;
  size_t opened_slabs_ = 0;  // Slabs from this index on were never used.
};

}  // namespace mneme::cmd
