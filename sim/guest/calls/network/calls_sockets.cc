// System calls that make, connect and describe sockets. Unix sockets are those of Linux, and reach only the guest's own
// machine. All others are simulated (sockets.h).
#include <linux/sockios.h>
#include <sys/ioctl.h>

#include <algorithm>

#include "sim/guest/calls/files/calls.h"
#include "sim/guest/calls/network/socket_call.h"
#include "sim/guest/calls/network/unix_sockets.h"
#include "sim/guest/leniency.h"
#include "sim/guest/network/interfaces.h"

namespace mneme::sim::guest {

namespace {

constexpr int kSocketFlags = SOCK_NONBLOCK | SOCK_CLOEXEC;
constexpr int kMaxOptionBytes = 512;

int64_t leave_to_linux(Call&, const HostFd&) { return kNative; }

// Answers a call whose first argument is a simulated socket with one function, and other calls with the other.
template <int64_t (*kSimulated)(Call&, const HostFd&, Socket&),
          int64_t (*kOther)(Call&, const HostFd&) = leave_to_linux>
int64_t on_socket(Call& c) {
  const HostFd fd = c.fd(c.as_int(0));
  Socket* socket = c.kernel.sockets->find(fd.status());
  return socket ? kSimulated(c, fd, *socket) : kOther(c, fd);
}

TcpSocket* as_tcp(Socket& socket) {
  return socket.kind().type == SOCK_STREAM ? static_cast<TcpSocket*>(&socket) : nullptr;
}

// --- Making sockets

int64_t make_placeholder(Call& c, int flags) {
  return c.thread.tracee.execute(SYS_socket, {AF_UNIX, static_cast<uint64_t>(SOCK_STREAM | flags)});
}

void close_placeholder(Call& c, int64_t fd) { c.thread.tracee.execute(SYS_close, {static_cast<uint64_t>(fd)}); }

int64_t install_socket(Call& c, int64_t placeholder, std::shared_ptr<Socket> socket) {
  if (c.kernel.sockets->add(c.fd(placeholder), std::move(socket))) return placeholder;
  close_placeholder(c, placeholder);
  return -ENFILE;
}

int64_t make_socket(Call& c) {
  if (c.as_int(0) == AF_UNIX) return kNative;
  Sockets& sockets = *c.kernel.sockets;
  auto socket = sockets.make({c.as_int(0), c.as_int(1) & ~kSocketFlags, c.as_int(2)});
  if (!socket) return socket.error();
  if (!sockets.is_started()) {
    const int64_t switchboard = make_placeholder(c, SOCK_NONBLOCK);
    if (switchboard < 0) return switchboard;
    sockets.start(c.fd(switchboard));
    close_placeholder(c, switchboard);
  }
  const int64_t placeholder = make_placeholder(c, c.as_int(1) & kSocketFlags);
  return placeholder < 0 ? placeholder : install_socket(c, placeholder, std::move(*socket));
}

// --- Connecting

int64_t bind_socket(Call& c, const HostFd&, Socket& socket) {
  c.kernel.sockets->notice_closes();
  const OrErrno<Bytes> address = read_socket_address(c, c[1], c[2]);
  return address ? socket.bind(*address) : address.error();
}

int64_t listen_on_socket(Call& c, const HostFd&, Socket& socket) {
  c.kernel.sockets->notice_closes();
  const uint16_t port = ntohs(unpacked<sockaddr_in>(socket.name()).sin_port);
  if (Bytes reuses(sizeof(int));
      port != 0 && !c.kernel.command.container) {  // a container has a new network at each start
    if (port < IPPORT_RESERVED) leniency::note(c.kernel.machine, leniency::kLowPorts);
    socket.get_option({SOL_SOCKET, SO_REUSEADDR}, reuses);
    if (unpacked<int>(reuses) == 0 && c.kernel.machine.boots() > 1)
      leniency::note(c.kernel.machine, leniency::kTimeWait);
  }
  return as_tcp(socket) ? as_tcp(socket)->listen(c.as_int(1)) : -EOPNOTSUPP;
}

int64_t accept_connection(Call& c, const HostFd& fd, Socket& socket) {
  const int flags = c.number == SYS_accept4 ? c.as_int(3) : 0;
  if (flags & ~kSocketFlags) return -EINVAL;
  TcpSocket* listener = as_tcp(socket);
  if (!listener) return -EOPNOTSUPP;
  for (SocketCall call(c, fd, socket); listener->is_listening() && listener->events() == 0;)
    if (const int64_t error = call.wait(SO_RCVTIMEO)) return error;
  if (!listener->is_listening()) return -EINVAL;
  const int64_t placeholder = make_placeholder(c, flags);
  if (placeholder < 0) return placeholder;
  std::shared_ptr<TcpSocket> accepted = listener->accept();
  write_socket_address(c, c[1], c[2], socket_address(socket.kind().family, accepted->peer()));
  return install_socket(c, placeholder, std::move(accepted));
}

int64_t accept_unix(Call& c, const HostFd& fd) {
  if (fd.socket_option<int>(SO_ACCEPTCONN) == 0) return kNative;  // Linux refuses the call.
  const int64_t error = c.wait_for(fd, POLLIN);
  return error != 0 ? error : kNative;
}

int64_t connect_socket(Call& c, const HostFd& fd, Socket& socket) {
  c.kernel.sockets->notice_closes();
  const OrErrno<Bytes> address = read_socket_address(c, c[1], c[2]);
  if (!address) return address.error();
  const int64_t begun = socket.connect(*address);
  if (begun != -EINPROGRESS && begun != -EALREADY) return begun;
  if (fd.flags() & O_NONBLOCK) return begun;  // even if the handshake is over, as on the loopback of Linux
  for (SocketCall call(c, fd, socket); !(socket.events() & POLLOUT);)
    if (const int64_t error = call.wait(SO_SNDTIMEO)) return error == -EAGAIN ? begun : error;
  return as_tcp(socket)->end_connect();
}

int64_t connect_unix(Call& c, const HostFd& fd) {
  if (!S_ISSOCK(fd.status().st_mode)) return kNative;  // Linux refuses the call.
  name_sender(c, fd);
  const int64_t error = check_destination(c, c[1], c[2]);
  return error != 0 ? error : execute_patiently(c, fd, true);
}

int64_t shut_socket(Call& c, const HostFd&, Socket& socket) {
  return c.as_int(1) < SHUT_RD || c.as_int(1) > SHUT_RDWR ? -EINVAL : socket.shutdown(c.as_int(1));
}

// --- Names and options

int64_t socket_name(Call& c, const HostFd&, Socket& socket) {
  const Bytes name = c.number == SYS_getsockname ? socket.name() : socket.peer_name();
  return name.empty() ? -ENOTCONN : write_socket_address(c, c[1], c[2], name);
}

int64_t set_socket_option(Call& c, const HostFd&, Socket& socket) {
  if (c.as_int(4) < 0) return -EINVAL;
  Bytes value(static_cast<size_t>(std::min(c.as_int(4), kMaxOptionBytes)));
  c.read(c[3], value.data(), value.size());
  return c.bad_address() ? -EFAULT : socket.set_option({c.as_int(1), c.as_int(2)}, value);
}

int64_t get_socket_option(Call& c, const HostFd&, Socket& socket) {
  const int room = c.get<int>(c[4]);
  if (room < 0) return -EINVAL;
  Bytes value;
  if (const int64_t error = socket.get_option({c.as_int(1), c.as_int(2)}, value)) return error;
  value.resize(std::min(value.size(), static_cast<size_t>(room)));
  c.write(c[3], value.data(), value.size());
  c.put(c[4], static_cast<socklen_t>(value.size()));
  return 0;
}

int64_t control_interface(Call& c, uint32_t request) {
  const Interfaces interfaces = interfaces_of(c.kernel.machine);
  if (request != SIOCGIFCONF) {
    auto about = c.get<ifreq>(c[2]);
    const int64_t result = describe_interface(interfaces, request, about);
    c.put(c[2], about);
    return result;
  }
  const auto list = c.get<ifconf>(c[2]);
  const std::vector<ifreq> all = list_interfaces(interfaces);
  const size_t room = list.ifc_buf ? static_cast<size_t>(std::max(list.ifc_len, 0)) / sizeof(ifreq) : all.size();
  const size_t bytes = std::min(all.size(), room) * sizeof(ifreq);
  c.write(reinterpret_cast<uint64_t>(list.ifc_buf), all.data(), bytes);
  c.put(c[2], static_cast<int>(bytes));
  return 0;
}

// --- Several messages at once

int64_t transfer_messages(Call& c, const HostFd& fd, Socket& socket) {
  SocketCall call(c, fd, socket, c.as_int(3));
  return c.number == SYS_sendmmsg ? call.answer_write() : call.answer_read();
}

// Programs then use sendmsg() and recvmsg().
int64_t refuse_unix_messages(Call&, const HostFd& fd) { return S_ISSOCK(fd.status().st_mode) ? -ENOSYS : kNative; }

constexpr CallKind kSocketCalls[] = {
    {SYS_socket, make_socket},
    {SYS_bind, on_socket<bind_socket, bind_unix_socket>},
    {SYS_listen, on_socket<listen_on_socket>},
    {SYS_accept, on_socket<accept_connection, accept_unix>},
    {SYS_accept4, on_socket<accept_connection, accept_unix>},
    {SYS_connect, on_socket<connect_socket, connect_unix>},
    {SYS_shutdown, on_socket<shut_socket>},
    {SYS_getsockname, on_socket<socket_name>},
    {SYS_getpeername, on_socket<socket_name>},
    {SYS_setsockopt, on_socket<set_socket_option>},
    {SYS_getsockopt, on_socket<get_socket_option>},
    {SYS_sendmmsg, on_socket<transfer_messages, refuse_unix_messages>},
    {SYS_recvmmsg, on_socket<transfer_messages, refuse_unix_messages>},
};

}  // namespace

std::span<const CallKind> socket_calls() { return kSocketCalls; }

int64_t control_socket(Call& call) {
  const auto request = static_cast<uint32_t>(call[1]);
  const bool is_about_queue = request == SIOCINQ || request == SIOCOUTQ || request == SIOCOUTQNSD;
  if (!is_about_queue && (request < SIOCGIFNAME || request > SIOCETHTOOL)) return kNative;
  const HostFd fd = call.fd(call.as_int(0));
  const struct stat status = fd.status();
  if (!is_about_queue) return S_ISSOCK(status.st_mode) ? control_interface(call, request) : kNative;
  const Socket* socket = call.kernel.sockets->find(status);
  if (!socket) return kNative;
  const int64_t bytes = request == SIOCINQ ? socket->unread() : socket->unsent();
  if (bytes < 0) return bytes;
  call.put(call[2], static_cast<int>(bytes));
  return 0;
}

}  // namespace mneme::sim::guest
