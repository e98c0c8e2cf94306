#include "net/socket.h"

#include <unistd.h>

#include <utility>

#include "core/base/check.h"

namespace mneme::net {

Socket::~Socket() {
  CHECK(!reader_);
  CHECK(!writer_);
  close();
}

void Socket::close() {
  if (descriptor_ < 0) return;
  loop_.unwatch(descriptor_);  // close() alone does not unregister a descriptor that a forked child still has open
  ::close(std::exchange(descriptor_, -1));
  wake(readable_, reader_);
  wake(writable_, writer_);
}

void Socket::ready(uint32_t events) {
  constexpr uint32_t kBroken = EPOLLHUP | EPOLLERR;
  constexpr size_t kLeastRoom = 8192;  // a socket that epoll calls writable has a third of its buffer free
  if (events & (kBroken | EPOLLRDHUP)) ended_ = true;
  if (events & (kBroken | EPOLLRDHUP | EPOLLIN)) wake(readable_, reader_);
  room = (events & (kBroken | EPOLLOUT)) == EPOLLOUT ? kLeastRoom : 0;
  if (!(events & (kBroken | EPOLLOUT))) return;
  wake(writable_, writer_);
  if (on_writable) std::exchange(on_writable, nullptr)();
}

void Socket::wait(bool& worth_while, fiber::Fiber*& waiter) {
  fiber::Scheduler& scheduler = loop_.scheduler();
  scheduler.throw_if_cancelled();
  if (worth_while) return;
  CHECK(!waiter);  // only one fiber may wait per direction
  waiter = &scheduler.current();
  scheduler.park(true);
  if (!waiter) return;
  waiter = nullptr;
  throw fiber::Cancelled{};
}

void Socket::wake(bool& worth_while, fiber::Fiber*& waiter) {
  worth_while = true;
  wake(waiter);
}

void Socket::wake(fiber::Fiber*& waiter) {
  if (waiter) loop_.scheduler().wake(*std::exchange(waiter, nullptr));
}

}  // namespace mneme::net
