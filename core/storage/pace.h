// Divides long work, such as a flush or a scan, into slices, between which the other fibers of the reactor run.
//
// A slice is short while the node is idle or serves reads. It grows with the bytes that replicas have applied since the
// last slice, so flushes and compactions keep up with any rate of writes.
#pragma once

#include <algorithm>
#include <cstdint>
#include <utility>

#include "core/base/limits.h"
#include "core/fiber/fiber.h"

namespace mneme::storage {

class Pace {
 public:
  Pace() = default;  // never yields
  // `applied_bytes`: a counter that only grows, and outlives the Pace; null: all slices are short.
  explicit Pace(fiber::Scheduler& scheduler, const uint64_t* applied_bytes = nullptr)
      : scheduler_(&scheduler), applied_bytes_(applied_bytes), seen_(applied_bytes != nullptr ? *applied_bytes : 0) {}

  // Counts the work for one entry of this size. May suspend, and may throw Cancelled.
  void spend(size_t bytes) {
    credit_ -= static_cast<int64_t>(bytes + kEntryCost);
    if (credit_ < 0) end_slice();
  }

 private:
  static constexpr size_t kEntryCost = 64;
  static constexpr uint64_t kShortSlice = 64 * limits::kKiB;  // about 0.1 ms
  static constexpr uint64_t kLongSlice = 2 * limits::kMiB;
  static constexpr uint64_t kBytesPerAppliedByte = 6;

  void end_slice() {
    credit_ = kShortSlice;
    if (scheduler_ == nullptr) return;
    scheduler_->yield();
    scheduler_->throw_if_cancelled();
    if (applied_bytes_ == nullptr) return;
    const uint64_t applied = *applied_bytes_ - std::exchange(seen_, *applied_bytes_);
    credit_ = static_cast<int64_t>(std::min(kShortSlice + kBytesPerAppliedByte * applied, kLongSlice));
  }

  fiber::Scheduler* scheduler_ = nullptr;
  const uint64_t* applied_bytes_ = nullptr;
  uint64_t seen_ = 0;  // *applied_bytes_ when the slice began
  int64_t credit_ = kShortSlice;
};

}  // namespace mneme::storage
