// A system call on a simulated socket (socket.h), which may block:
//
//   SocketCall call(c, fd, socket);
//   while ((result = socket.receive(...)) == -EAGAIN)
//     if (const int64_t error = call.wait(SO_RCVTIMEO)) return error;
#pragma once

#include "sim/guest/kernel/call.h"

namespace mneme::sim::guest {

class SocketCall {
 public:
  // `fd`: a copy of the socket's descriptor. `flags`: MSG_*.
  SocketCall(Call& call, const HostFd& fd, Socket& socket, int flags = 0)
      : call_(call), fd_(fd), socket_(socket), flags_(flags) {}

  // Suspends until the socket has changed, and returns 0. Otherwise returns the result for the system call: -EAGAIN if
  // it may not block, or if the timeout (SO_RCVTIMEO or SO_SNDTIMEO) has passed since the first wait; or the result
  // after a signal.
  int64_t wait(int timeout_option);

  // These answer any call of the read() family and of the write() family.
  int64_t answer_read();
  int64_t answer_write();
  int64_t send(const SocketMessage& message);

 private:
  bool may_block() const { return !(flags_ & MSG_DONTWAIT) && !(fd_.flags() & O_NONBLOCK); }
  int64_t receive(SocketMessage& message, std::span<const iovec> buffers);
  int64_t receive_bytes(SocketMessage& message, size_t room);
  int64_t receive_datagram(SocketMessage& message, size_t room);
  // `at`: the address of a msghdr.
  int64_t receive_message(uint64_t at);
  int64_t send_message(uint64_t at);
  int64_t each_message(int64_t (SocketCall::*transfer)(uint64_t));

  Call& call_;
  const HostFd& fd_;
  Socket& socket_;
  int flags_;
  bool is_truncated_ = false;    // True if the last datagram received was truncated.
  bool is_partly_sent_ = false;  // True if only a part of the last message was sent.
};

// Reads a sockaddr of the guest.
OrErrno<Bytes> read_socket_address(Call& call, uint64_t address, uint64_t size);
// Writes as much of a sockaddr as has room, and replaces the socklen_t at `size` by the whole size.
int64_t write_socket_address(Call& call, uint64_t address, uint64_t size, ByteView value);

}  // namespace mneme::sim::guest
