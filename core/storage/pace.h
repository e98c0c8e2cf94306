// Divides long work, such as a flush or a scan, into slices, between which the other fibers of the reactor run.
//
// A slice is short while the node is idle or serves reads. It grows with the bytes that replicas have applied since the
// last slice, so flushes and compactions keep up with any rate of writes.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <utility>

#include "core/base/tuning.h"
#include "core/env/env.h"

namespace mneme::storage {

class Pace {
 public:
  Pace() = default;  // never yields
  // `applied_bytes`: a counter that only grows, and outlives the Pace; null: all slices are short.
  explicit Pace(const Env& env, const uint64_t* applied_bytes = nullptr)
      : scheduler_(&env.scheduler),
        applied_bytes_(applied_bytes),
        seen_(applied_bytes != nullptr ? *applied_bytes : 0),
        short_slice_(env.tuning.slice_bytes) {}

  // For work that clients wait for. Its slices are longer, so it goes before flushes and merges.
  static Pace urgent(const Env& env) {
    Pace pace(env);
    pace.short_slice_ *= kUrgentSliceFactor;
    return pace;
  }

  std::function<void()> after_slice;  // may be empty, and may suspend

  // Counts the work for one entry of this size. May suspend, and may throw Cancelled.
  void spend(size_t bytes) {
    credit_ -= static_cast<int64_t>(bytes + kEntryCost);
    if (credit_ < 0) end_slice();
  }

 private:
  static constexpr size_t kEntryCost = 64;
  static constexpr uint64_t kLongSliceFactor = 32;  // times a short slice
  static constexpr uint64_t kUrgentSliceFactor = 8;
  static constexpr uint64_t kBytesPerAppliedByte = 6;

  void end_slice() {
    credit_ = static_cast<int64_t>(short_slice_);
    if (scheduler_ == nullptr) return;
    scheduler_->yield();
    scheduler_->throw_if_cancelled();
    if (after_slice) after_slice();
    if (applied_bytes_ == nullptr) return;
    const uint64_t applied = *applied_bytes_ - std::exchange(seen_, *applied_bytes_);
    credit_ =
        static_cast<int64_t>(std::min(short_slice_ + kBytesPerAppliedByte * applied, kLongSliceFactor * short_slice_));
  }

  fiber::Scheduler* scheduler_ = nullptr;
  const uint64_t* applied_bytes_ = nullptr;
  uint64_t seen_ = 0;  // *applied_bytes_ when the slice began
  uint64_t short_slice_ = Tuning().slice_bytes;
  int64_t credit_ = static_cast<int64_t>(short_slice_);
};

}  // namespace mneme::storage
