#include "core/search/index/working_memory.h"

#include "core/fiber/scope.h"

namespace mneme::search {

bool WorkingMemory::Holder::try_grow(size_t bytes) {
  if (bytes_ + bytes > memory_.large_bytes) return false;
  if (memory_.large_ != this && memory_.shared_in_use() + bytes > memory_.shared_bytes) {
    if (memory_.large_ != nullptr) return false;
    memory_.large_ = this;
    memory_.freed_.notify_all();  // The large holder's bytes do not count as shared, so others may fit.
  }
  bytes_ += bytes;
  memory_.bytes_ += bytes;
  return true;
}

void WorkingMemory::Holder::grow(size_t bytes) {
  if (bytes == 0 || try_grow(bytes)) return;
  if (bytes_ + bytes > memory_.large_bytes) throw Lack{.is_final = true};
  const Instant deadline = before_waiting();
  ++memory_.waiters_;
  const fiber::Finally end(memory_.freed_.scheduler(), [this] { --memory_.waiters_; });
  if (!memory_.freed_.wait_until(memory_.clock_.timers(), deadline, [&] { return try_grow(bytes); })) throw Lack();
}

void WorkingMemory::Holder::shrink(size_t bytes) {
  CHECK(bytes <= bytes_);
  bytes_ -= bytes;
  memory_.bytes_ -= bytes;
  if (memory_.large_ == this && (bytes_ == 0 || memory_.bytes_ <= memory_.shared_bytes)) memory_.large_ = nullptr;
  // While the large holder stays large, its bytes are of no use to the others.
  if (bytes > 0 && memory_.large_ != this) memory_.freed_.notify_all();
}

void WorkingMemory::Block::grow(size_t bytes) {
  holder_.grow(bytes);
  bytes_ += bytes;
}

bool WorkingMemory::Block::try_grow(size_t bytes) {
  if (!holder_.try_grow(bytes)) return false;
  bytes_ += bytes;
  return true;
}

void WorkingMemory::Block::shrink(size_t bytes) {
  CHECK(bytes <= bytes_);
  holder_.shrink(bytes);
  bytes_ -= bytes;
}

}  // namespace mneme::search
