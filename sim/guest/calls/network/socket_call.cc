#include "sim/guest/calls/network/socket_call.h"

#include <climits>

namespace mneme::sim::guest {

namespace {

constexpr size_t kMaxControlBytes = 20'480;  // net.core.optmem_max

uint64_t guest_address(const void* pointer) { return reinterpret_cast<uint64_t>(pointer); }

size_t room_in(std::span<const iovec> buffers) {
  size_t room = 0;
  for (const iovec& buffer : buffers) room += buffer.iov_len;
  return room;
}

}  // namespace

OrErrno<Bytes> read_socket_address(Call& call, uint64_t address, uint64_t size) {
  if (static_cast<socklen_t>(size) > sizeof(sockaddr_storage)) return std::unexpected(-EINVAL);
  Bytes bytes(static_cast<socklen_t>(size));
  call.read(address, bytes.data(), bytes.size());
  if (call.bad_address()) return std::unexpected(-EFAULT);
  return bytes;
}

int64_t write_socket_address(Call& call, uint64_t address, uint64_t size, ByteView value) {
  if (address == 0) return 0;
  const int room = call.get<int>(size);
  if (room < 0) return -EINVAL;
  call.write(address, value.data(), std::min(value.size(), static_cast<size_t>(room)));
  call.put(size, static_cast<socklen_t>(value.size()));
  return 0;
}

int64_t SocketCall::wait(int timeout_option) {
  if (!may_block()) return -EAGAIN;
  const Instant deadline = call_.socket_deadline(socket_.options().value<timeval>(SOL_SOCKET, timeout_option));
  const uint64_t seen = socket_.changes();
  const Waited waited = call_.wait({}, deadline, [&] { return socket_.changes() != seen; });
  call_.kernel.sockets->catch_up();
  return result_of_wait(waited, deadline);
}

// sendmmsg() and recvmmsg(). As on Linux, the timeout of the latter is only checked after each message.
int64_t SocketCall::each_message(int64_t (SocketCall::*transfer)(uint64_t)) {
  const Instant end = call_.number == SYS_recvmmsg ? deadline_at(call_, call_[4]) : kNever;
  const uint32_t wanted = std::min<uint32_t>(static_cast<uint32_t>(call_[2]), IOV_MAX);
  uint32_t done = 0;
  while (done < wanted) {
    const uint64_t at = call_[1] + done * sizeof(mmsghdr);
    const int64_t result = (this->*transfer)(at);
    if (result < 0) return done > 0 ? done : result;
    call_.put(at + offsetof(mmsghdr, msg_len), static_cast<uint32_t>(result));
    ++done;
    if (flags_ & MSG_WAITFORONE) flags_ |= MSG_DONTWAIT;
    if (call_.after(0ns) >= end || is_partly_sent_) break;
  }
  return done;
}

// --- Receiving

int64_t SocketCall::answer_read() {
  if (call_.number == SYS_recvmsg) return receive_message(call_[1]);
  if (call_.number == SYS_recvmmsg)
    return socket_.events() & POLLERR ? socket_.take_error() : each_message(&SocketCall::receive_message);
  const std::vector<iovec> buffers = buffers_of(call_);
  SocketMessage message;
  if (call_.number != SYS_recvfrom) return room_in(buffers) == 0 ? 0 : receive(message, buffers);
  const int64_t result = receive(message, buffers);
  if (result >= 0) write_socket_address(call_, call_[4], call_[5], message.address);
  return result;
}

int64_t SocketCall::receive_message(uint64_t at) {
  const auto header = call_.get<msghdr>(at);
  if (header.msg_iovlen > IOV_MAX) return -EMSGSIZE;
  SocketMessage message;
  const int64_t result = receive(message, buffers_at(call_, guest_address(header.msg_iov), header.msg_iovlen));
  if (result < 0) return result;
  write_socket_address(call_, guest_address(header.msg_name), at + offsetof(msghdr, msg_namelen), message.address);
  const bool control_fits = message.control.size() <= header.msg_controllen;
  const size_t control_bytes = control_fits ? message.control.size() : 0;
  call_.write(guest_address(header.msg_control), message.control.data(), control_bytes);
  call_.put(at + offsetof(msghdr, msg_controllen), control_bytes);
  call_.put(at + offsetof(msghdr, msg_flags), (is_truncated_ ? MSG_TRUNC : 0) | (control_fits ? 0 : MSG_CTRUNC));
  return result;
}

int64_t SocketCall::receive(SocketMessage& message, std::span<const iovec> buffers) {
  if (call_.bad_address()) return -EFAULT;
  if (flags_ & MSG_ERRQUEUE) return -EAGAIN;
  const size_t room = room_in(buffers);
  const bool is_stream = socket_.kind().type == SOCK_STREAM;
  const int64_t result = is_stream ? receive_bytes(message, room) : receive_datagram(message, room);
  if (is_stream && (flags_ & MSG_TRUNC)) return result;  // discards the bytes
  ByteView rest = message.data;
  for (const iovec& buffer : buffers) {
    const size_t count = std::min(buffer.iov_len, rest.size());
    if (!call_.thread.tracee.write(guest_address(buffer.iov_base), rest.data(), count)) return -EFAULT;
    rest = rest.subspan(count);
  }
  return result;
}

int64_t SocketCall::receive_bytes(SocketMessage& message, size_t room) {
  const size_t enough = flags_ & MSG_WAITALL ? room : std::min(room, static_cast<TcpSocket&>(socket_).low_water());
  for (;;) {
    int64_t result = socket_.receive(message, room - message.data.size(), flags_);
    if (result == -EAGAIN) {
      result = wait(SO_RCVTIMEO);
      if (room == 0 && may_block()) return 0;  // Returns 0 no matter how the wait has ended.
      if (result == 0) continue;
    }
    if (result <= 0 || message.data.size() >= enough) return message.data.empty() ? result : std::ssize(message.data);
  }
}

int64_t SocketCall::receive_datagram(SocketMessage& message, size_t room) {
  int64_t size = 0;
  is_truncated_ = false;
  while ((size = socket_.receive(message, room, flags_)) == -EAGAIN) {
    if ((socket_.events() & POLLRDHUP) && may_block()) return 0;
    if (const int64_t error = wait(SO_RCVTIMEO)) return error;
  }
  is_truncated_ = size > std::ssize(message.data);
  return is_truncated_ && !(flags_ & MSG_TRUNC) ? std::ssize(message.data) : size;
}

// --- Sending

int64_t SocketCall::answer_write() {
  if (call_.number == SYS_sendmsg) return send_message(call_[1]);
  if (call_.number == SYS_sendmmsg) return each_message(&SocketCall::send_message);
  const bool has_address = call_.number == SYS_sendto && call_[4] != 0;
  OrErrno<Bytes> address = read_socket_address(call_, call_[4], has_address ? call_[5] : 0);
  if (!address) return address.error();
  Bytes data = gather(call_, buffers_of(call_));
  if (data.empty() && call_.number == SYS_writev) return 0;
  return send({std::move(data), std::move(*address), {}});
}

int64_t SocketCall::send_message(uint64_t at) {
  const auto header = call_.get<msghdr>(at);
  if (header.msg_iovlen > IOV_MAX) return -EMSGSIZE;
  if (header.msg_controllen > kMaxControlBytes) return -ENOBUFS;
  SocketMessage message{gather(call_, buffers_at(call_, guest_address(header.msg_iov), header.msg_iovlen)),
                        Bytes(header.msg_name ? std::min<size_t>(header.msg_namelen, sizeof(sockaddr_storage)) : 0),
                        Bytes(header.msg_controllen)};
  call_.read(guest_address(header.msg_name), message.address.data(), message.address.size());
  call_.read(guest_address(header.msg_control), message.control.data(), message.control.size());
  const int64_t result = send(message);
  is_partly_sent_ = result < std::ssize(message.data);
  return result;
}

int64_t SocketCall::send(const SocketMessage& message) {
  if (call_.bad_address()) return -EFAULT;
  if (socket_.kind().type != SOCK_STREAM) {
    call_.kernel.sockets->notice_closes();
    return socket_.send(message, 0, flags_);
  }
  for (int64_t done = 0;;) {
    int64_t result = socket_.send(message, static_cast<size_t>(done), flags_);
    if (result >= 0 && done + result == std::ssize(message.data)) return done + result;
    if (result == -EAGAIN) result = wait(SO_SNDTIMEO);
    if (result == -EPIPE && done == 0 && !(flags_ & MSG_NOSIGNAL)) raise_broken_pipe(call_);
    if (result < 0) return done > 0 ? done : result;
    done += result;
  }
}

}  // namespace mneme::sim::guest
