// Synchronisation between fibers of one scheduler: Condition, Promise, Semaphore, Channel.
//
// Waiting calls throw Cancelled if the fiber is cancelled, unless the event that they wait for came first. Waiters are
// served first in, first out. Every object must outlive its waiters.
#pragma once

#include <cstddef>
#include <deque>
#include <optional>
#include <utility>

#include "core/base/check.h"
#include "core/fiber/fiber.h"
#include "core/fiber/timer.h"

namespace mneme::fiber {

class Condition {
 public:
  explicit Condition(Scheduler& scheduler) : scheduler_(scheduler) {}
  ~Condition() { MNEME_CHECK(!first_); }
  Condition(const Condition&) = delete;
  Condition& operator=(const Condition&) = delete;

  // Suspends until notify_one() reaches this waiter, or notify_all().
  void wait();
  // Suspends until ready() returns true. Calls it at once and after every notification.
  template <class Predicate>
  void wait_until(Predicate&& ready) {
    scheduler_.throw_if_cancelled();
    while (!ready()) wait();
  }
  // The same, but gives up at time `at` of the clock that has these timers, and returns whether ready() is true.
  // ready() must not suspend. Cheaper than with_deadline(), which throws an exception when the time has come.
  template <class Predicate>
  bool wait_until(TimerQueue& timers, Instant at, Predicate&& ready) {
    Deadline deadline(scheduler_);
    timers.arm(deadline, at);
    scheduler_.throw_if_cancelled();
    while (!ready())
      if (deadline.passed || !wait_for_notification()) return false;
    return true;
  }
  void notify_one();
  void notify_all();
  bool has_waiters() const { return first_ != nullptr; }
  Scheduler& scheduler() { return scheduler_; }

 private:
  struct Waiter {
    Fiber* fiber;
    Waiter* next = nullptr;
    Waiter* previous = nullptr;
    bool notified = false;
  };
  struct Deadline : Timer {
    explicit Deadline(Scheduler& s);
    Scheduler& scheduler;
    Fiber& fiber;
    bool passed = false;
  };
  void unlink(Waiter& waiter);
  bool wait_for_notification();  // false: something else has woken the fiber

  Scheduler& scheduler_;
  Waiter* first_ = nullptr;
  Waiter* last_ = nullptr;
};

// A value that is set once and that any number of fibers can wait for.
template <class T>
class Promise {
 public:
  explicit Promise(Scheduler& scheduler) : set_(scheduler) {}

  void set(T value) {
    MNEME_CHECK(!value_);
    value_.emplace(std::move(value));
    set_.notify_all();
  }
  bool is_set() const { return value_.has_value(); }
  T& wait() {
    set_.wait_until([this] { return value_.has_value(); });
    return *value_;
  }

 private:
  Condition set_;
  std::optional<T> value_;
};

class Semaphore {
 public:
  Semaphore(Scheduler& scheduler, size_t permits) : freed_(scheduler), permits_(permits) {}

  void acquire() {
    freed_.wait_until([this] { return permits_ > 0; });
    --permits_;
  }
  void release() {
    ++permits_;
    freed_.notify_one();
  }

 private:
  Condition freed_;
  size_t permits_;
};

// A bounded queue. After close(), sending fails, and receiving returns the remaining values.
template <class T>
class Channel {
 public:
  Channel(Scheduler& scheduler, size_t capacity) : not_full_(scheduler), not_empty_(scheduler), capacity_(capacity) {
    MNEME_CHECK(capacity > 0);
  }

  // Suspends while the channel is full. False: the channel is closed, and the value is dropped.
  bool send(T value) {
    not_full_.wait_until([this] { return closed_ || queue_.size() < capacity_; });
    return try_send(std::move(value));
  }
  bool try_send(T value) {
    if (closed_ || queue_.size() >= capacity_) return false;
    queue_.push_back(std::move(value));
    not_empty_.notify_one();
    return true;
  }
  // Suspends while the channel is empty. nullopt: the channel is closed and empty.
  std::optional<T> receive() {
    not_empty_.wait_until([this] { return closed_ || !queue_.empty(); });
    return try_receive();
  }
  std::optional<T> try_receive() {
    if (queue_.empty()) return std::nullopt;
    std::optional<T> value(std::move(queue_.front()));
    queue_.pop_front();
    not_full_.notify_one();
    return value;
  }
  void close() {
    closed_ = true;
    not_full_.notify_all();
    not_empty_.notify_all();
  }
  bool closed() const { return closed_; }
  size_t size() const { return queue_.size(); }

 private:
  Condition not_full_;
  Condition not_empty_;
  size_t capacity_;
  bool closed_ = false;
  std::deque<T> queue_;
};

}  // namespace mneme::fiber
