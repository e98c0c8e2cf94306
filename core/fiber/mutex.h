// A mutex for the fibers of one scheduler. Its holder may suspend.
//
//   const std::lock_guard held(mutex);
//   return env::replace_file(...);   // other fibers run meanwhile, but none gets here
//
// Code that does not suspend needs no mutex, because no other fiber runs meanwhile.
#pragma once

#include <mutex>

#include "core/fiber/sync.h"

namespace mneme::fiber {

class Mutex {
 public:
  explicit Mutex(Scheduler& scheduler) : turn_(scheduler) {}

  // Suspends until the holder and all earlier waiters have unlocked. Cancellable. Aborts if this fiber is the holder.
  void lock() {
    turn_.scheduler().throw_if_cancelled();
    const uint64_t self = turn_.scheduler().current().id();
    MNEME_CHECK(holder_ != self && "this fiber holds the mutex already; a coroutine must lock in Bridge::call()");
    if (holder_ != kFree) turn_.wait();
    holder_ = self;
  }
  void unlock() {
    holder_ = turn_.has_waiters() ? kHandedOver : kFree;
    turn_.notify_one();
  }

 private:
  static constexpr uint64_t kFree = UINT64_MAX;
  static constexpr uint64_t kHandedOver = kFree - 1;  // to a waiter that has not run yet

  Condition turn_;
  uint64_t holder_ = kFree;  // or the id of a fiber
};

}  // namespace mneme::fiber
