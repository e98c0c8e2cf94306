// Lets helper threads make the system calls that send short replies, which cost more than most commands.
//
// A busy reactor copies a reply into the connection's Outbox, and hands the outboxes of several connections to a thread
// at once. An outbox extends the kernel's send buffer by at most kMostBytes. The thread reports back only if the kernel
// has not taken everything.
#pragma once

#include <condition_variable>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "core/base/bytes.h"
#include "net/event_loop.h"
#include "net/threads.h"

namespace mneme::net {

class Outbox {
 public:
  // A socket that epoll calls writable has a third of its buffer free, which is more.
  static constexpr size_t kMostBytes = 8192;

  explicit Outbox(int descriptor) : descriptor_(descriptor) {}

  // Takes the bytes back from the threads, and sends them. Returns 0 if none is left, or else the errno. After that no
  // thread uses the descriptor. Waits for a thread that is in send(2).
  int flush();
  // Call before the descriptor is closed.
  void close() {
    on_stuck = nullptr;
    flush();
  }

  // Called on the reactor's thread if a thread could not send everything. May be empty.
  std::function<void()> on_stuck;

 private:
  friend class Senders;
  int send(std::string& bytes) const;
  bool send_on_thread();  // false: bytes are left

  const int descriptor_;
  std::mutex mutex_;  // guards the fields below
  std::condition_variable sent_;
  std::string bytes_;
  bool is_queued_ = false;   // a thread will send bytes_
  bool is_sending_ = false;  // a thread sends earlier bytes
  int error_ = 0;            // the kernel reports a reset only once
};

class Senders {
 public:
  // `loop` outlives this object.
  Senders(EventLoop& loop, size_t threads);
  ~Senders() { loop_.before_turn = nullptr; }
  Senders(const Senders&) = delete;
  Senders& operator=(const Senders&) = delete;

  // Call once for each reply. False: few clients are active, and they would only wait for the thread to wake up.
  bool is_worth_while() {
    if (loop_.scheduler().ready_count() >= kLeastReadyFibers) busy_replies_ = kBusyReplies;
    if (busy_replies_ == 0) return false;
    --busy_replies_;
    return true;
  }
  // False: the outbox has no room, or is stuck.
  bool send(const std::shared_ptr<Outbox>& outbox, ByteView data);

 private:
  static constexpr size_t kLeastReadyFibers = 3;
  static constexpr size_t kBusyReplies = 1024;  // after a moment with so many
  static constexpr size_t kBatch = 32;

  void hand_over();

  EventLoop& loop_;
  std::vector<std::shared_ptr<Outbox>> batch_;
  size_t busy_replies_ = 0;
  Threads threads_;
};

}  // namespace mneme::net
