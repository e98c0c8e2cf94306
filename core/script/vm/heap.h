// The memory of a Lua state: one range of addresses whose content can be saved and restored.
//
//   | frozen: the libraries | the compiled script | blocks and holes of the current run | unused
//   0                       frozen_                                                     top_         limit
//
// After restore(), the same requests get the same offsets. The range begins at a multiple of 4 GiB, and Lua hashes only
// the lower 32 bits of an address, so tables and functions have the same hash in every process.
#pragma once

#include <array>
#include <cstdint>
#include <string_view>

#include "core/script/vm/costs.h"

namespace mneme::script {

class Heap {
 public:
  explicit Heap(size_t capacity = kHeapBytes);  // Reserves `capacity` bytes of address space.
  ~Heap();
  Heap(const Heap&) = delete;
  Heap& operator=(const Heap&) = delete;

  const size_t capacity;
  size_t limit = kHeapBytes;  // Must not exceed the capacity.

  // Works like lua_Alloc: allocates if old_size is 0, and frees if new_size is 0. Returns null if there is no room.
  void* resize(void* block, size_t old_size, size_t new_size);
  // Joins neighbouring holes. Freeing does not, so call this after a garbage collection.
  void coalesce();

  std::string_view image() const { return {base_, top_}; }
  void restore(std::string_view image);  // the image's holes are never used again
  // Discards the content, and returns the pages of an unusually large run to the kernel.
  void trim();

  // Marks all present blocks. Their addresses are never given out again.
  void freeze() { frozen_ = top_; }
  bool is_frozen(const void* block) const { return offset_of(block) < frozen_; }

  size_t used_bytes() const { return used_; }
  size_t frozen_bytes() const { return frozen_; }
  static uint32_t offset_of(const void* block) { return static_cast<uint32_t>(reinterpret_cast<uintptr_t>(block)); }

 private:
  struct Hole {
    uint32_t next;  // offset of the next hole in the same bin; 0: none
    uint32_t size;
  };
  static constexpr uint32_t kGranule = sizeof(Hole);

  void* allocate(uint32_t size);
  void release(uint32_t offset, uint32_t size);
  void make_writable();  // Makes the pages up to top_ writable.
  void add_hole(uint32_t offset, uint32_t size);
  uint32_t take_hole(int bin);
  Hole& hole_at(uint32_t offset) const { return *reinterpret_cast<Hole*>(base_ + offset); }

  char* base_;
  uint32_t frozen_ = 0;
  uint32_t top_ = kGranule;
  uint32_t writable_ = 0;  // The end of the writable pages; at least the highest top_ since trim().
  uint32_t used_ = 0;
  std::array<uint32_t, 32> bins_{};  // bin n lists the holes of at least 2^n and less than 2^(n+1) bytes
  uint32_t filled_bins_ = 0;         // one bit for each bin that is not empty
};

}  // namespace mneme::script
