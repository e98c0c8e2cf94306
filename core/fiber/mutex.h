// A mutex for the fibers of one scheduler. Its holder may suspend.
//
//   const std::lock_guard held(mutex);
//   return env::replace_file(...);   // other fibers run meanwhile, but none gets here
//
// Code that does not suspend needs no mutex, because no other fiber runs meanwhile.
#pragma once

#include <mutex>
#include <vector>

#include "core/fiber/sync.h"

namespace mneme::fiber {

class Mutex {
 public:
  explicit Mutex(Scheduler& scheduler) : handover_(scheduler) {}

  // Suspends until the holder and all earlier waiters have unlocked. Cancellable. Aborts if this fiber is the holder.
  void lock() {
    handover_.scheduler().throw_if_cancelled();
    const uint64_t self = handover_.scheduler().current().id();
    MNEME_CHECK(holder_ != self && "this fiber holds the mutex already; a coroutine must lock in Bridge::call()");
    if (holder_ != kFree) wait_for_handover();
    holder_ = self;
  }
  void unlock() {
    holder_ = handover_.has_waiters() ? kHandedOver : kFree;
    handover_.notify_one();
  }

  // Returns a cycle of this thread's fibers in which each waits for a mutex that the next one holds, or an empty vector
  // if there is none. The simulator calls this.
  static std::vector<const Fiber*> find_deadlock();

 private:
  struct Wait;
  void wait_for_handover();

  static thread_local Wait* newest_wait_;  // Heads the list of waits on all mutexes. Only find_deadlock() acts on it.
  static constexpr uint64_t kFree = UINT64_MAX;
  static constexpr uint64_t kHandedOver = kFree - 1;  // The mutex has passed to a waiter that has not run yet.

  Condition handover_;
  uint64_t holder_ = kFree;  // A fiber's id, kFree or kHandedOver.
};

}  // namespace mneme::fiber
