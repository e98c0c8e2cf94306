// The event loop of a real node: wakes fibers on events of descriptors, timers, signals and helper threads (epoll).
//
//   fiber::Scheduler scheduler;
//   net::EventLoop loop(scheduler);
//   scheduler.run(loop, nullptr, [&] { ... });  // the scheduler calls the loop when no fiber is ready
//
// Thread: the scheduler's, except for post(). The constructor aborts if the kernel grants no descriptor.
#pragma once

#include <sys/epoll.h>

#include <array>
#include <functional>
#include <initializer_list>
#include <memory>
#include <vector>

#include "core/env/clock.h"
#include "core/env/completions.h"
#include "core/fiber/fiber.h"

namespace mneme::net {

class EventLoop final : public fiber::EventSource, public env::Clock, public env::Completions {
 public:
  explicit EventLoop(fiber::Scheduler& scheduler);
  ~EventLoop() override;
  EventLoop(const EventLoop&) = delete;
  EventLoop& operator=(const EventLoop&) = delete;

  // Reads the clock at every call (about 25 ns). A time that is cached per turn of the loop would be too old after long
  // fiber turns or a blocking sync, and a leader would then use its lease after it has ended.
  Instant now() const override;
  WallTime wall() const override;
  fiber::TimerQueue& timers() override { return timers_; }

  bool wait() override;
  void poll() override;

  void post(std::move_only_function<void()> fn) override;
  Result<void> watch(int descriptor, Source& source) override;
  void unwatch(int descriptor) override;

  // Reports to `source` when the socket becomes readable or writable (edge-triggered), until unwatch().
  Result<void> watch_socket(int descriptor, Source& source);
  // Calls `fn` for each of these signals, which no longer end the process. `fn` runs between two fibers and must not
  // suspend. Call this at most once, and before other threads start, so that they inherit the blocked signals.
  void on_signals(std::initializer_list<int> signals, std::move_only_function<void(int)> fn);
  // The queue behind post(). A helper thread should hold this pointer, because posting to it is safe even after the
  // loop is destroyed.
  class Mailbox;
  const std::shared_ptr<Mailbox>& mailbox() const { return mailbox_; }

  fiber::Scheduler& scheduler() { return scheduler_; }

  std::function<void()> before_turn;  // may be empty; must not suspend

 private:
  class Signals;
  void turn(bool may_wait);
  int ask_kernel(bool may_wait);

  static constexpr int kEventsAtATime = 256;

  fiber::Scheduler& scheduler_;
  fiber::TimerQueue timers_;
  int epoll_ = -1;
  bool nanosecond_timeouts_ = true;  // epoll_pwait2() works: since Linux 5.11, but some sandboxes forbid it
  std::array<epoll_event, kEventsAtATime> events_;
  std::shared_ptr<Mailbox> mailbox_;
  std::unique_ptr<Signals> signals_;
};

}  // namespace mneme::net
