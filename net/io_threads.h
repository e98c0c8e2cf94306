// I/O threads make the system calls and the encryption of clients' connections, which cost more than most commands.
//
// An I/O thread watches its connections with an epoll of its own, in place of the reactor's. It receives their requests
// and sends their replies (channel.h), and exchanges them with the reactor in batches. That takes two switches of
// threads, so a connection uses an I/O thread only while the reactor is busy. A thread starts with its first
// connection, and sleeps while it has no work.
//
//   if (io_threads.is_worth_while() && io_thread.adopt(channel, descriptor)) ...   // then channel->on_events is called
//   if (channel->post(reply) == Channel::Posted::kFirst) io_thread.send_soon(channel);
//   io_thread.release(channel, descriptor);                                        // before the descriptor is closed
//
// Thread: the reactor's.
#pragma once

#include <deque>
#include <memory>
#include <mutex>
#include <vector>

#include "net/channel.h"
#include "net/event_loop.h"
#include "net/threads.h"

namespace mneme::net {

class IoThread {
 public:
  // `loop` outlives this object. Aborts if the kernel grants no descriptor.
  explicit IoThread(EventLoop& loop);
  ~IoThread();
  IoThread(const IoThread&) = delete;
  IoThread& operator=(const IoThread&) = delete;

  // Returns false if the system grants no thread, or has no memory for the watch.
  [[nodiscard]] bool adopt(Channel& channel, int descriptor);
  // Events that are under way still arrive.
  void release(std::shared_ptr<Channel> channel, int descriptor);
  void send_soon(std::shared_ptr<Channel> channel);
  void hand_over();  // gives the thread what send_soon() and release() have gathered

 private:
  using Channels = std::vector<std::shared_ptr<Channel>>;
  static constexpr size_t kBatch = 32;

  void serve();
  void wake() const;

  EventLoop& loop_;
  const int epoll_;
  const int alarm_;  // an eventfd
  Channels batch_;
  bool has_begun_ = false;

  std::mutex mutex_;  // guards the three fields below
  Channels handed_;
  bool is_asleep_ = false;
  bool ending_ = false;

  std::unique_ptr<Threads> thread_ = std::make_unique<Threads>("mneme-io", 1);
};

class IoThreads {
 public:
  // `loop` outlives this object. `threads` is at least 1.
  IoThreads(EventLoop& loop, size_t threads);
  ~IoThreads() { loop_.before_turn = nullptr; }
  IoThreads(const IoThreads&) = delete;
  IoThreads& operator=(const IoThreads&) = delete;

  // Call once for each reply. Returns false if few clients are active, because they would only wait for the threads to
  // wake up.
  bool is_worth_while() {
    if (loop_.scheduler().ready_count() >= kLeastReadyFibers) busy_replies_ = kBusyReplies;
    if (busy_replies_ == 0) return false;
    --busy_replies_;
    return true;
  }
  IoThread& of_stream(uint64_t id) { return all_[id % all_.size()]; }

 private:
  // The reactor counts as busy if this many fibers are ready.
  static constexpr size_t kLeastReadyFibers = 3;
  // Keep using I/O threads for this many replies after the reactor was last busy.
  static constexpr size_t kBusyReplies = 1024;

  EventLoop& loop_;
  size_t busy_replies_ = 0;
  std::deque<IoThread> all_;
};

}  // namespace mneme::net
