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
  explicit Mutex(Scheduler& scheduler) : free_(scheduler, 1) {}

  // Suspends while the mutex is held, even by this fiber. Cancellable.
  void lock() { free_.acquire(); }
  void unlock() { free_.release(); }

 private:
  Semaphore free_;
};

}  // namespace mneme::fiber
