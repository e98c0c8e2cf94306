#include "cmd/heap/small_blocks.h"

#include <sys/mman.h>

#include <algorithm>
#include <bit>
#include <cstdlib>
#include <utility>

namespace mneme::cmd {

SmallBlocks::SmallBlocks(size_t capacity, bool protects) : protects_(protects) {
  const size_t count = capacity / kSlabBytes;
  slabs_ = static_cast<Slab*>(std::calloc(count, sizeof(Slab)));
  if (slabs_ == nullptr) return;
  void* mapped = ::mmap(nullptr, count * kSlabBytes, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
  if (mapped == MAP_FAILED) return;
  base_ = static_cast<char*>(mapped);
  capacity_ = count * kSlabBytes;
  of_thread_ = this;
}

SmallBlocks::~SmallBlocks() {
  if (of_thread_ == this) of_thread_ = nullptr;
  if (base_ != nullptr) ::munmap(base_, capacity_);
  std::free(slabs_);
}

void* SmallBlocks::allocate(size_t bytes) {
  if (bytes > kMaxBytes || of_thread_ != this) return nullptr;
  const size_t step = std::max(kGranule, std::bit_floor(bytes) / 16);
  const auto block_bytes = static_cast<uint32_t>(std::max((bytes + step - 1) & ~(step - 1), kGranule));
  Slab* slab = with_room_[block_bytes / kGranule];
  if (slab == nullptr) slab = slab_with_room(block_bytes);
  if (slab == nullptr) return nullptr;
  void* block = slab->freed != nullptr
                    ? std::exchange(slab->freed, *static_cast<void**>(slab->freed))
                    : memory_of(*slab) + std::exchange(slab->untouched, slab->untouched + block_bytes);
  __builtin_prefetch(slab->freed, 1);  // The next free block may have been freed long ago.
  ++slab->used;
  if (slab->is_full()) unlink(*slab);
  return block;
}

void SmallBlocks::release(void* block) {
  if (of_thread_ == this) return release_own(block);
  void*& next = *static_cast<void**>(block);
  for (void* first = next = returned_; !returned_.compare_exchange_weak(first, block);) next = first;
}

void SmallBlocks::release_own(void* block) {
  Slab& slab = slabs_[static_cast<size_t>(static_cast<char*>(block) - base_) / kSlabBytes];
  if (slab.is_full()) link(slab);
  *static_cast<void**>(block) = std::exchange(slab.freed, block);
  if (--slab.used > 0) return;
  unlink(slab);
  give_back(slab);
}

SmallBlocks::Slab* SmallBlocks::slab_with_room(uint32_t block_bytes) {
  if (returned_ != nullptr)
    for (void* block = returned_.exchange(nullptr); block != nullptr;)
      release_own(std::exchange(block, *static_cast<void**>(block)));
  if (Slab* slab = with_room_[block_bytes / kGranule]) return slab;
  Slab* slab = take_empty();
  if (slab == nullptr) return nullptr;
  *slab = {};
  slab->block_bytes = block_bytes;
  link(*slab);
  return slab;
}

SmallBlocks::Slab* SmallBlocks::take_empty() {
  if (spare_ != nullptr) {
    --spares_;
    return std::exchange(spare_, spare_->next);
  }
  const bool is_new = closed_ == nullptr;
  if (is_new && opened_slabs_ == capacity_ / kSlabBytes) return nullptr;
  const Slab& slab = is_new ? slabs_[opened_slabs_] : *closed_;
  if ((is_new || protects_) && ::mprotect(memory_of(slab), kSlabBytes, PROT_READ | PROT_WRITE) != 0) return nullptr;
  ++held_slabs_;
  return is_new ? &slabs_[opened_slabs_++] : std::exchange(closed_, closed_->next);
}

bool SmallBlocks::give_back_some() {
  if (protects_) return false;
  for (given_back_ = 0; spares_ > kMaxSpares && given_back_ < kSlabsAtOnce;) give_back(*take_empty());
  return spares_ > kMaxSpares;
}

void SmallBlocks::give_back(Slab& slab) {
  const bool is_large = held_slabs_ >= kSlabsOfLargeHeap || spares_ > kMaxSpares;
  const bool must_wait = !protects_ && is_large && given_back_ >= kSlabsAtOnce;
  if (spares_ < kMaxSpares || must_wait || (protects_ && ::mprotect(memory_of(slab), kSlabBytes, PROT_NONE) != 0)) {
    ++spares_;
    slab.next = std::exchange(spare_, &slab);
    return;
  }
  ::madvise(memory_of(slab), kSlabBytes, MADV_DONTNEED);
  --held_slabs_;
  ++given_back_;
  slab.next = std::exchange(closed_, &slab);
}

void SmallBlocks::link(Slab& slab) {
  slab.previous = nullptr;
  slab.next = std::exchange(with_room_[slab.block_bytes / kGranule], &slab);
  if (slab.next != nullptr) slab.next->previous = &slab;
}

void SmallBlocks::unlink(Slab& slab) {
  (slab.previous != nullptr ? slab.previous->next : with_room_[slab.block_bytes / kGranule]) = slab.next;
  if (slab.next != nullptr) slab.next->previous = slab.previous;
}

}  // namespace mneme::cmd
