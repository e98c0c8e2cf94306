#include "net/outbox.h"

#include <sys/socket.h>

#include <cerrno>
#include <utility>

namespace mneme::net {

int Outbox::send(std::string& bytes) const {
  while (!bytes.empty()) {
    const ssize_t sent = ::send(descriptor_, bytes.data(), bytes.size(), MSG_NOSIGNAL);
    if (sent < 0 && errno != EINTR) return errno;
    if (sent > 0) bytes.erase(0, static_cast<size_t>(sent));
  }
  return 0;
}

int Outbox::flush() {
  std::unique_lock lock(mutex_);
  sent_.wait(lock, [this] { return !is_sending_; });
  is_queued_ = false;
  return error_ != 0 ? error_ : send(bytes_);
}

// The lock is free during send(2), because the woken client may take this thread's core.
bool Outbox::send_on_thread() {
  std::unique_lock lock(mutex_);
  if (!is_queued_ || is_sending_) return true;
  is_sending_ = true;
  int error = 0;
  while (error == 0 && !bytes_.empty()) {
    std::string bytes = std::exchange(bytes_, {});
    lock.unlock();
    error = send(bytes);
    lock.lock();
    bytes += bytes_;
    bytes_ = std::move(bytes);
  }
  if (error != EAGAIN) error_ = error;
  is_queued_ = is_sending_ = false;
  sent_.notify_one();
  return error == 0;
}

Senders::Senders(EventLoop& loop, size_t threads) : loop_(loop), threads_("mneme-send", threads) {
  loop_.before_turn = [this] { hand_over(); };
}

bool Senders::send(const std::shared_ptr<Outbox>& outbox, ByteView data) {
  {
    const std::scoped_lock lock(outbox->mutex_);
    const bool is_stuck = !outbox->is_queued_ && !outbox->bytes_.empty();
    if (is_stuck || outbox->bytes_.size() + data.size() > Outbox::kMostBytes) return false;
    outbox->bytes_ += as_text(data);
    if (std::exchange(outbox->is_queued_, true)) return true;
  }
  batch_.push_back(outbox);
  if (batch_.size() >= kBatch) hand_over();
  return true;
}

void Senders::hand_over() {
  if (batch_.empty()) return;
  threads_.add([&loop = loop_, batch = std::exchange(batch_, {})] {
    for (const std::shared_ptr<Outbox>& outbox : batch)
      if (!outbox->send_on_thread())
        loop.post([outbox] {
          if (outbox->on_stuck) outbox->on_stuck();
        });
  });
  batch_.reserve(kBatch);
}

}  // namespace mneme::net
