// Divides long work, such as a flush or a scan, into slices, between which the other fibers of the reactor run.
//
// A slice is short while the node is idle or serves reads. It grows with the bytes that replicas have applied since the
// last slice, so flushes and compactions keep up with any rate of writes. Their slices can be jobs on other cores.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <utility>

#include "core/env/env.h"
#include "core/store/tuning.h"

namespace mneme::storage {

class Pace {
 public:
  Pace() = default;  // never yields
  // `applied_bytes` points to a counter that only grows, and outlives the Pace. If it is null, all slices are short.
  explicit Pace(const Env& env, const uint64_t* applied_bytes = nullptr)
      : scheduler_(&env.scheduler),
        workers_(&env.workers),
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
    if (!take(bytes)) end_slice();
  }

  // Runs a job (core/env/workers.h) that calls take() for each entry, and ends if that returns false. May suspend, and
  // may throw Cancelled.
  template <class Job>
  void run(Job&& job) {
    if (workers_->are_parallel()) {
      credit_ = std::max(credit_, static_cast<int64_t>(kJobFactor * short_slice_));
      workers_->run(job);
      scheduler_->throw_if_cancelled();
      if (credit_ < 0) begin_slice();
    } else {
      job();
      if (credit_ < 0) end_slice();
    }
  }
  bool take(size_t bytes) { return (credit_ -= static_cast<int64_t>(bytes + kEntryCost)) >= 0; }
  // From now on jobs keep the reactor busy, so that writes wait for them.
  void hold_writes() { workers_ = &env::kNoWorkers; }

 private:
  static constexpr size_t kEntryCost = 64;
  static constexpr uint64_t kLongSliceFactor = 32;  // The longest slice, as a multiple of a short one.
  static constexpr uint64_t kUrgentSliceFactor = 8;
  static constexpr uint64_t kJobFactor = 8;
  static constexpr uint64_t kBytesPerAppliedByte = 6;

  void end_slice() {
    if (scheduler_ != nullptr) scheduler_->yield();
    begin_slice();
  }

  void begin_slice() {
    credit_ = static_cast<int64_t>(short_slice_);
    if (scheduler_ == nullptr) return;
    scheduler_->throw_if_cancelled();
    if (after_slice) after_slice();
    if (applied_bytes_ == nullptr) return;
    const uint64_t applied = *applied_bytes_ - std::exchange(seen_, *applied_bytes_);
    credit_ =
        static_cast<int64_t>(std::min(short_slice_ + kBytesPerAppliedByte * applied, kLongSliceFactor * short_slice_));
  }

  fiber::Scheduler* scheduler_ = nullptr;
  const env::Workers* workers_ = &env::kNoWorkers;
  const uint64_t* applied_bytes_ = nullptr;
  uint64_t seen_ = 0;  // *applied_bytes_ when the slice began
  uint64_t short_slice_ = Tuning().slice_bytes;
  int64_t credit_ = static_cast<int64_t>(short_slice_);
};

}  // namespace mneme::storage
