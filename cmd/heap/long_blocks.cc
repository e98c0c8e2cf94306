#include "cmd/heap/long_blocks.h"

#include <malloc.h>

#include <algorithm>
#include <cstdlib>
#include <utility>

namespace mneme::cmd {

namespace {
bool is_worth_keeping(size_t bytes) {
  return bytes >= LongBlocks::kLeastBytes && bytes <= limits::kMaxValueBytes + LongBlocks::kLeastBytes;
}
}  // namespace

LongBlocks::~LongBlocks() { free_spares(); }

void* LongBlocks::allocate(size_t bytes) {
  if (void* spare = is_worth_keeping(bytes) ? take_spare(bytes) : nullptr) return spare;
  if (void* block = std::malloc(bytes)) return block;
  free_spares();
  return std::malloc(bytes);
}

void LongBlocks::release(void* block) {
  if (is_worth_keeping(::malloc_usable_size(block))) {
    const std::scoped_lock lock(mutex_);
    for (void*& spare : spares_)
      if (block != nullptr) std::swap(block, spare);
  }
  std::free(block);
}

void* LongBlocks::take_spare(size_t bytes) {
  const std::scoped_lock lock(mutex_);
  const auto fits = [bytes](void* spare) {
    const size_t usable = ::malloc_usable_size(spare);
    return usable >= bytes && usable <= bytes + bytes / 16;
  };
  const auto found = std::ranges::find_if(spares_, fits);
  return found != spares_.end() ? std::exchange(*found, nullptr) : nullptr;
}

void LongBlocks::free_spares() {
  const std::scoped_lock lock(mutex_);
  for (void*& spare : spares_) std::free(std::exchange(spare, nullptr));
}

}  // namespace mneme::cmd
