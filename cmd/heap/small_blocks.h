// An allocator of blocks up to 4 KiB. Each slab of 64 KiB has blocks of one size, and an empty slab is given back.
//
// glibc takes a tenth of a node's time, because a pipeline frees more blocks at once than its thread cache holds. It
// also shrinks its heap only at the top. When a node evicts millions of fields, some log entries stay among them. The
// node then holds 460 MiB for 210 in use, in holes that are too small for a long value.
//
// Only the thread that has made the object gets blocks, so it needs no lock. Any thread may release them. No function
// uses `new`.
#pragma once

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>

namespace mneme::cmd {

class SmallBlocks {
 public:
  static constexpr size_t kMaxBytes = 4096;

  // Reserves addresses for so many bytes, or for none if the system refuses that. `protects`: an empty slab also
  // becomes inaccessible, so `ulimit -d` does not count it.
  SmallBlocks(size_t capacity, bool protects);
  ~SmallBlocks();
  SmallBlocks(const SmallBlocks&) = delete;
  SmallBlocks& operator=(const SmallBlocks&) = delete;

  void* allocate(size_t bytes);  // null: too many bytes, no memory, or another thread
  bool owns(const void* block) const {
    return reinterpret_cast<uintptr_t>(block) - reinterpret_cast<uintptr_t>(base_) < capacity_;
  }
  void release(void* block);
  // The last blocks of a large table empty thousands of slabs at once, and giving back all would stop the thread for a
  // tenth of a second. So a large heap gives back only a few between two calls of this. True: more are left.
  bool give_back_some();
  size_t held_bytes() const { return held_slabs_ * kSlabBytes; }  // not given back

 private:
  static constexpr size_t kSlabBytes = 65'536;
  static constexpr size_t kGranule = alignof(std::max_align_t);
  static constexpr size_t kMaxSpares = 32;
  static constexpr size_t kSlabsAtOnce = 64;
  static constexpr size_t kSlabsOfLargeHeap = 4096;

  struct Slab {
    Slab* previous;  // in with_room_
    Slab* next;      // there, or in a list of empty slabs
    void* freed;     // each freed block points to the next one
    uint32_t block_bytes;
    uint32_t untouched;  // offset of the blocks that were never used
    uint32_t used;       // blocks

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
  std::atomic<void*> returned_ = nullptr;                     // by other threads; each block points to the next one
  std::array<Slab*, kMaxBytes / kGranule + 1> with_room_{};  // by the size of their blocks
  Slab* spare_ = nullptr;                                     // empty, and still held
  Slab* closed_ = nullptr;                                    // empty, and given back
  size_t spares_ = 0;
  size_t given_back_ = 0;  // slabs since give_back_some()
  size_t held_slabs_ = 0;
  size_t opened_slabs_ = 0;  // the later ones were never used
};

}  // namespace mneme::cmd
