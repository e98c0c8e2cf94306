#include "core/script/vm/heap.h"

#include <sys/mman.h>

#include <algorithm>
#include <bit>
#include <cstring>
#include <vector>

#include "core/base/check.h"
#include "core/script/vm/costs.h"

namespace mneme::script {

namespace {

constexpr uint32_t kResidentHeapBytes = 2 * limits::kMiB;  // This much stays mapped between runs.

char* map_near(char* hint, size_t bytes) {
  void* mapped = ::mmap(hint, bytes, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
  CHECK(mapped != MAP_FAILED);
  return static_cast<char*>(mapped);
}

// Tries the multiples of 4 GiB around the kernel's own choice. Cutting the range out of a larger one would fail under
// `ulimit -v`.
char* map_aligned(size_t bytes) {
  constexpr uintptr_t kAlignment = uintptr_t{1} << 32;
  constexpr uintptr_t kMaxAttempts = 1 << 16;
  char* mapped = map_near(nullptr, bytes);
  const uintptr_t middle = reinterpret_cast<uintptr_t>(mapped) / kAlignment;
  for (uintptr_t attempt = 1; Heap::offset_of(mapped) != 0; ++attempt) {
    CHECK(attempt < kMaxAttempts);
    ::munmap(mapped, bytes);
    const uintptr_t multiple = attempt % 2 == 0 ? middle + attempt / 2 : middle - attempt / 2;
    mapped = map_near(std::bit_cast<char*>(multiple * kAlignment), bytes);
  }
  ::madvise(mapped, bytes, MADV_NOHUGEPAGE);  // most runs touch only a few pages
  return mapped;
}

int bin_of(uint32_t size) { return 31 - std::countl_zero(size); }

}  // namespace

Heap::Heap(size_t capacity) : capacity(capacity), base_(map_aligned(capacity + kResidentHeapBytes)) {}
Heap::~Heap() { ::munmap(base_, capacity + kResidentHeapBytes); }

// `ulimit -d` counts all writable pages, also those that were never touched.
void Heap::make_writable() {
  writable_ = (top_ + kResidentHeapBytes - 1) / kResidentHeapBytes * kResidentHeapBytes;
  const bool has_memory_for_script = ::mprotect(base_, writable_, PROT_READ | PROT_WRITE) == 0;
  CHECK(has_memory_for_script);
}

void Heap::add_hole(uint32_t offset, uint32_t size) {
  const int bin = bin_of(size);
  hole_at(offset) = {bins_[bin], size};
  bins_[bin] = offset;
  filled_bins_ |= 1u << bin;
}

uint32_t Heap::take_hole(int bin) {
  const uint32_t offset = bins_[bin];
  bins_[bin] = hole_at(offset).next;
  if (bins_[bin] == 0) filled_bins_ &= ~(1u << bin);
  return offset;
}

void* Heap::allocate(uint32_t size) {
  [[assume(size > 0)]];
  int bin = bin_of(size);
  if (bins_[bin] == 0 || hole_at(bins_[bin]).size < size) ++bin;
  uint32_t offset = top_;
  if (const uint32_t fitting = filled_bins_ >> bin; fitting != 0) {
    offset = take_hole(bin + std::countr_zero(fitting));
    if (const uint32_t rest = hole_at(offset).size - size; rest > 0) add_hole(offset + size, rest);
  } else {
    if (size > limit - top_) return nullptr;
    top_ += size;
    if (top_ > writable_) make_writable();
  }
  used_ += size;
  return base_ + offset;
}

void Heap::release(uint32_t offset, uint32_t size) {
  if (size == 0 || offset < frozen_) return;
  used_ -= size;
  add_hole(offset, size);
}

void* Heap::resize(void* block, size_t old_size, size_t new_size) {
  if (new_size > limit) return nullptr;
  const auto rounded = [](size_t size) { return static_cast<uint32_t>((size + kGranule - 1) / kGranule * kGranule); };
  const uint32_t has = rounded(old_size);
  const uint32_t needs = rounded(new_size);
  if (needs <= has) {
    release(offset_of(block) + needs, has - needs);
    return needs == 0 ? nullptr : block;
  }
  void* moved = allocate(needs);
  if (moved != nullptr && has > 0) {
    std::memcpy(moved, block, old_size);
    release(offset_of(block), has);
  }
  return moved;
}

void Heap::coalesce() {
  // Each hole flips one bit at its beginning and one at its end. Where two holes touch, the flips cancel out.
  std::vector<uint64_t> edges(top_ / kGranule / 64 + 1);
  while (filled_bins_ != 0) {
    const uint32_t offset = take_hole(std::countr_zero(filled_bins_));
    for (const uint32_t edge : {offset, offset + hole_at(offset).size}) {
      edges[edge / kGranule / 64] ^= uint64_t{1} << (edge / kGranule % 64);
    }
  }
  uint32_t begin = 0;  // The start of the hole whose end comes next, or 0.
  for (size_t word = 0; word < edges.size(); ++word) {
    for (uint64_t bits = edges[word]; bits != 0; bits &= bits - 1) {
      const auto edge = static_cast<uint32_t>((word * 64 + std::countr_zero(bits)) * kGranule);
      if (begin == 0) {
        begin = edge;
      } else if (edge == top_) {
        top_ = begin;
      } else {
        add_hole(begin, edge - begin);
        begin = 0;
      }
    }
  }
}

void Heap::restore(std::string_view image) {
  top_ = used_ = static_cast<uint32_t>(image.size());
  if (top_ > writable_) make_writable();
  std::memcpy(base_, image.data(), image.size());
  bins_.fill(0);
  filled_bins_ = 0;
}

void Heap::trim() {
  if (writable_ <= kResidentHeapBytes) return;
  ::madvise(base_ + kResidentHeapBytes, writable_ - kResidentHeapBytes, MADV_DONTNEED);
  ::mprotect(base_ + kResidentHeapBytes, writable_ - kResidentHeapBytes, PROT_NONE);
  writable_ = kResidentHeapBytes;
}

}  // namespace mneme::script
