#include "net/threads.h"

#include <signal.h>

#include <utility>

namespace mneme::net {

namespace {
constexpr size_t kStackBytes = size_t{1} << 20;  // `ulimit -d` counts all of it, and the default is 8 MiB
}  // namespace

Threads::~Threads() {
  {
    const std::scoped_lock lock(mutex_);
    ending_ = true;
  }
  wanted_.notify_all();
  for (const pthread_t thread : threads_) ::pthread_join(thread, nullptr);
}

void Threads::add(std::move_only_function<void()> task) {
  std::unique_lock lock(mutex_);
  if (busy_ + tasks_.size() >= threads_.size() && threads_.size() < max_threads_) start();
  if (threads_.empty()) {
    lock.unlock();
    return task();
  }
  tasks_.push_back(std::move(task));
  lock.unlock();
  wanted_.notify_one();
}

bool Threads::has_thread() {
  if (threads_.empty() && max_threads_ > 0) start();
  return !threads_.empty();
}

void Threads::start() {
  pthread_attr_t attributes;
  ::pthread_attr_init(&attributes);
  ::pthread_attr_setstacksize(&attributes, kStackBytes);
  sigset_t all;
  sigset_t before;
  sigfillset(&all);
  ::pthread_sigmask(SIG_SETMASK, &all, &before);
  const auto main = [](void* self) -> void* {
    static_cast<Threads*>(self)->serve();
    return nullptr;
  };
  if (pthread_t thread{}; ::pthread_create(&thread, &attributes, main, this) == 0)
    threads_.push_back(thread);
  else
    max_threads_ = threads_.size();
  ::pthread_sigmask(SIG_SETMASK, &before, nullptr);
  ::pthread_attr_destroy(&attributes);
}

void Threads::serve() {
  ::pthread_setname_np(::pthread_self(), name_);
  std::unique_lock lock(mutex_);
  for (;; --busy_) {
    wanted_.wait(lock, [this] { return !tasks_.empty() || ending_; });
    if (tasks_.empty()) return;
    std::move_only_function<void()> task = std::move(tasks_.front());
    tasks_.pop_front();
    ++busy_;
    lock.unlock();
    std::exchange(task, nullptr)();
    lock.lock();
  }
}

void ThreadWorkers::execute(const std::function<void()>& work) const {
  if (!are_parallel()) return work();
  fiber::Scheduler& scheduler = loop_.scheduler();
  fiber::Fiber& waiting = scheduler.current();
  bool done = false;
  threads_.add([&, &loop = loop_] {
    work();
    loop.post([&] {
      done = true;
      scheduler.wake(waiting);
    });
  });
  while (!done) scheduler.park(false);
}

}  // namespace mneme::net
