// A non-blocking socket, on which one fiber may wait to receive and another one to send.
//
// Try the system call first, and wait only after EAGAIN:
//
//   while (::recv(socket.descriptor(), ...) < 0 && errno == EAGAIN) {
//     socket.drained();
//     socket.wait_readable();
//   }
//
// The socket is registered with the event loop once, edge-triggered, so waiting costs no system call. An event that
// arrives while no fiber waits is remembered.
#pragma once

#include <cstdint>
#include <functional>

#include "core/fiber/fiber.h"
#include "net/event_loop.h"

namespace mneme::net {

class Socket final : public env::Completions::Source {
 public:
  // Takes ownership of the descriptor. `loop` must outlive the socket.
  Socket(EventLoop& loop, int descriptor) : loop_(loop), descriptor_(descriptor) {}
  ~Socket() override;
  Socket(const Socket&) = delete;
  Socket& operator=(const Socket&) = delete;

  // Registers the socket with the loop. Call once, before the first wait.
  Result<void> attach() { return loop_.watch_socket(descriptor_, *this); }
  int descriptor() const { return descriptor_; }
  bool is_open() const { return descriptor_ >= 0; }
  bool has_ended() const { return ended_ || !is_open(); }
  bool has_waiters() const { return reader_ || writer_; }
  // Closes the descriptor and wakes the waiting fibers, which must check is_open().
  void close();

  // False if the next receive would return EAGAIN.
  bool readable() const { return readable_; }
  // Call when a receive has emptied the socket's buffer: the loop reports new data. After the other side has ended the
  // connection there may be no further event, so the socket stays readable.
  void drained() { readable_ = ended_; }
  void undrained() { readable_ = true; }
  // Ends wait_readable(), because another thread has received bytes for the reader.
  void wake_reader() { wake(reader_); }
  // Call when a send returned EAGAIN.
  void full() { writable_ = false; }
  // These two suspend until another attempt can succeed or the socket is closed. Cancellable.
  void wait_readable() { wait(readable_, reader_); }
  void wait_writable() { wait(writable_, writer_); }

  void ready(uint32_t events) override;

  size_t room = 0;                    // bytes that the kernel takes for sure, by its last event; the owner subtracts
  std::function<void()> on_writable;  // may be empty; called once, like Source::ready()

 private:
  void wait(bool& worth_while, fiber::Fiber*& waiter);
  void wake(bool& worth_while, fiber::Fiber*& waiter);
  void wake(fiber::Fiber*& waiter);

  EventLoop& loop_;
  int descriptor_;
  bool readable_ = true;
  bool writable_ = true;
  bool ended_ = false;              // the other side has ended the connection, or it broke
  fiber::Fiber* reader_ = nullptr;  // waits in wait_readable()
  fiber::Fiber* writer_ = nullptr;  // waits in wait_writable()
};

}  // namespace mneme::net
