// An allocator of blocks up to 4 KiB whose free memory does not count against `ulimit -d`.
//
// That limit counts all writable pages, and glibc shrinks its heap only at the top. When a node evicts millions of
// fields, some log entries stay among them. The node then holds 460 MiB for 210 in use, in holes that are too small for
// a long value. Here each slab of 64 KiB has blocks of one size, and an empty slab becomes inaccessible.
//
// Any thread may call the functions. None uses `new`.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <mutex>

namespace mneme::cmd {

class SmallBlocks {
 public:
  static constexpr size_t kMostBytes = 4096;

  // Reserves addresses for so many bytes, or for none if the system refuses that.
  explicit SmallBlocks(size_t capacity);
  ~SmallBlocks();
  SmallBlocks(const SmallBlocks&) = delete;
  SmallBlocks& operator=(const SmallBlocks&) = delete;

  void* allocate(size_t bytes);  // null: too many bytes, or no memory
  bool owns(const void* block) const {
    return reinterpret_cast<uintptr_t>(block) - reinterpret_cast<uintptr_t>(base_) < capacity_;
  }
  void release(void* block);
  size_t writable_bytes() const { return writable_slabs_ * kSlabBytes; }

 private:
  static constexpr size_t kSlabBytes = 65'536;
  static constexpr size_t kGranule = alignof(std::max_align_t);
  static constexpr size_t kMostSpares = 32;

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
  Slab* take_empty();
  void give_back(Slab& slab);
  void link(Slab& slab);
  void unlink(Slab& slab);

  char* base_ = nullptr;
  size_t capacity_ = 0;
  Slab* slabs_ = nullptr;
  std::mutex mutex_;
  std::array<Slab*, kMostBytes / kGranule + 1> with_room_{};  // by the size of their blocks
  Slab* spare_ = nullptr;                                     // empty, and still writable
  Slab* closed_ = nullptr;                                    // empty and inaccessible
  size_t spares_ = 0;
  size_t writable_slabs_ = 0;
};

}  // namespace mneme::cmd
