// Helper threads that take tasks from one queue, and env::Workers on top of them.
//
// A thread starts only when a task finds none idle, and sleeps while there is no task. So a process that never has work
// for them has none. All signals go to the reactor's thread.
#pragma once

#include <pthread.h>

#include <condition_variable>
#include <deque>
#include <functional>
#include <mutex>
#include <vector>

#include "core/env/workers.h"
#include "net/event_loop.h"

namespace mneme::net {

// Only the reactor's thread calls its functions.
class Threads {
 public:
  // `name` is for `top -H`, and must be a literal of at most 15 characters.
  Threads(const char* name, size_t max_threads) : name_(name), max_threads_(max_threads) {}
  ~Threads();  // waits until all tasks have run
  Threads(const Threads&) = delete;
  Threads& operator=(const Threads&) = delete;

  // Runs the task itself if there is no thread and the system grants none.
  void add(std::move_only_function<void()> task);
  size_t max_threads() const { return max_threads_; }
  // Starts the first thread if there is none. Returns false if the system grants none.
  bool has_thread();

 private:
  void start();
  void serve();

  const char* const name_;
  size_t max_threads_;
  std::vector<pthread_t> threads_;

  std::mutex mutex_;  // guards the fields below
  std::condition_variable wanted_;
  std::deque<std::move_only_function<void()>> tasks_;
  size_t busy_ = 0;
  bool ending_ = false;
};

class ThreadWorkers final : public env::Workers {
 public:
  // `loop` outlives this object.
  ThreadWorkers(EventLoop& loop, size_t threads) : loop_(loop), threads_("mneme-job", threads) {}

  bool are_parallel() const override { return threads_.max_threads() > 0; }

 private:
  void execute(const std::function<void()>& work) const override;

  EventLoop& loop_;
  mutable Threads threads_;
};

}  // namespace mneme::net
