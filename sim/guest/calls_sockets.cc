// System calls that make and connect sockets. TCP goes through the simulated network (tcp.h). Unix sockets and UDP are
// those of Linux, and reach only the guest's own machine. There is no IPv6.
#include <netinet/in.h>
#include <sys/socket.h>
#include <sys/un.h>

#include <algorithm>

#include "sim/guest/call.h"

namespace mneme::sim::guest {

namespace {

constexpr uint64_t kSocketFlags = SOCK_NONBLOCK | SOCK_CLOEXEC;

TcpSocket* tcp_of(Call& c) { return c.kernel.tcp.find(c.fd(c.as_int(0)).status()); }

Endpoint endpoint_of(Call& c) {
  const auto address = c.get<sockaddr_in>(c[1]);
  return {ntohl(address.sin_addr.s_addr), ntohs(address.sin_port)};
}

// Writes a result whose room the guest gives at `length`, and its size to there.
void put_sized(Call& c, uint64_t address, uint64_t length, const auto& value) {
  if (address == 0) return;
  c.write(address, &value, std::min<size_t>(c.get<socklen_t>(length), sizeof value));
  c.put(length, socklen_t{sizeof value});
}

sockaddr_in socket_address(Endpoint endpoint) { return {AF_INET, htons(endpoint.port), {htonl(endpoint.address)}, {}}; }

// Lets the guest make a pair of sockets, and takes one of them away. Returns the other one.
int64_t make_tcp(Call& c, uint64_t flags) {
  Tracee& tracee = c.thread.tracee;
  const auto saved = c.get<uint64_t>(tracee.stack());
  const int64_t error =
      tracee.execute(SYS_socketpair, {AF_UNIX, SOCK_STREAM | (flags & kSocketFlags), 0, tracee.stack()});
  const auto ends = c.get<std::array<uint32_t, 2>>(tracee.stack());
  c.put(tracee.stack(), saved);
  if (error != 0) return error;
  c.kernel.tcp.add(c.fd(ends[0]), c.fd(ends[1]));
  tracee.execute(SYS_close, {ends[1]});
  return ends[0];
}

int64_t make_socket(Call& c) {
  if (c.as_int(0) != AF_INET) return c.as_int(0) == AF_UNIX ? kNative : -EAFNOSUPPORT;
  const int type = c.as_int(1) & ~static_cast<int>(kSocketFlags);
  if (type == SOCK_STREAM && (c.as_int(2) == 0 || c.as_int(2) == IPPROTO_TCP)) return make_tcp(c, c[1]);
  return type == SOCK_DGRAM ? kNative : -EPROTONOSUPPORT;
}

int64_t bind_socket(Call& c) {
  if (TcpSocket* socket = tcp_of(c)) return c.kernel.tcp.bind(*socket, endpoint_of(c));
  if (c.get<sa_family_t>(c[1]) != AF_INET || endpoint_of(c).port != 0) return kNative;
  const sockaddr_in address = socket_address({endpoint_of(c).address, c.kernel.tcp.free_port()});
  const HostFd fd = c.fd(c.as_int(0));
  return or_errno(::bind(fd.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address));
}

int64_t listen_call(Call& c) {
  TcpSocket* socket = tcp_of(c);
  return socket ? c.kernel.tcp.listen(c.kernel.scope(), *socket) : kNative;
}

int64_t accept_call(Call& c) {
  const HostFd fd = c.fd(c.as_int(0));
  if (!fd) return -EBADF;
  TcpSocket* listener = c.kernel.tcp.find(fd.status());
  if (listener && listener->state != TcpSocket::State::kListening) return -EINVAL;
  if (const int64_t error = c.wait_for(fd, POLLIN)) return error;
  if (!listener) return kNative;
  if (listener->backlog.empty()) return -EINVAL;  // after shutdown()
  const int64_t accepted = make_tcp(c, c.number == SYS_accept4 ? c[3] : 0);
  if (accepted < 0) return accepted;
  TcpSocket& socket = *c.kernel.tcp.find(c.fd(accepted).status());
  c.kernel.tcp.accept(c.kernel.scope(), *listener, fd, socket);
  put_sized(c, c[1], c[2], socket_address(socket.peer));
  return accepted;
}

int64_t connect_call(Call& c) {
  using State = TcpSocket::State;
  const HostFd fd = c.fd(c.as_int(0));
  TcpSocket* socket = c.kernel.tcp.find(fd.status());
  if (const int64_t error = check_destination(c, c[1], c[2])) return error;
  if (!socket) return bind_udp(c, fd), execute_patiently(c, fd, true);
  if (socket->state == State::kConnected || socket->state == State::kListening) return -EISCONN;
  const bool begins = socket->state == State::kNew;
  if (begins)
    if (const int64_t begun = c.kernel.tcp.connect(c.kernel.scope(), *socket, fd, endpoint_of(c));
        begun != -EINPROGRESS)
      return begun;
  if (const int64_t error = c.wait_for(fd, POLLOUT))
    return error != -EAGAIN ? error : begins ? -EINPROGRESS : -EALREADY;
  if (socket->state == State::kConnected) return 0;
  return socket->error != 0 ? -std::exchange(socket->error, 0) : -ECONNABORTED;
}

int64_t socket_name(Call& c) {
  const TcpSocket* socket = tcp_of(c);
  if (!socket) return kNative;
  const bool own = c.number == SYS_getsockname;
  if (!own && socket->state != TcpSocket::State::kConnected) return -ENOTCONN;
  return put_sized(c, c[1], c[2], socket_address(own ? socket->local : socket->peer)), 0;
}

int64_t socket_option(Call& c) {
  TcpSocket* socket = tcp_of(c);
  const std::pair option(c.as_int(1), c.as_int(2));
  auto is = [&](int name) { return option == std::pair(SOL_SOCKET, name); };
  if (!socket || is(SO_RCVTIMEO) || is(SO_SNDTIMEO) || is(SO_TYPE)) return kNative;
  if (c.number == SYS_setsockopt) {
    socket->options[option] = c.as_int(4) >= 4 ? c.get<int>(c[3]) : 0;
    socket->apply_options();
    return 0;
  }
  const int value = is(SO_ERROR)                     ? std::exchange(socket->error, 0)
                    : is(SO_DOMAIN)                  ? AF_INET
                    : is(SO_PROTOCOL)                ? IPPROTO_TCP
                    : is(SO_ACCEPTCONN)              ? socket->state == TcpSocket::State::kListening
                    : is(SO_SNDBUF) || is(SO_RCVBUF) ? 128 * 1024
                                                     : socket->options[option];
  return put_sized(c, c[3], c[4], value), 0;
}

constexpr CallKind kSocketCalls[] = {
    {SYS_socket, make_socket},       {SYS_bind, bind_socket},         {SYS_listen, listen_call},
    {SYS_accept, accept_call},       {SYS_accept4, accept_call},      {SYS_connect, connect_call},
    {SYS_shutdown, always<kNative>}, {SYS_getsockname, socket_name},  {SYS_getpeername, socket_name},
    {SYS_setsockopt, socket_option}, {SYS_getsockopt, socket_option},
};

}  // namespace

std::span<const CallKind> socket_calls() { return kSocketCalls; }

int64_t check_destination(Call& call, uint64_t address, size_t size) {
  struct {
    sockaddr_un to;
    char end;  // of a path that fills sun_path
  } given{};
  if (address != 0) call.read(address, &given.to, std::min<size_t>(static_cast<uint32_t>(size), sizeof given.to));
  if (call.bad_address()) return -EFAULT;
  if (given.to.sun_family != AF_UNIX || given.to.sun_path[0] == '\0') return 0;
  const HostFd file = open_in_guest(call, absolute_path(call, AT_FDCWD, given.to.sun_path));
  if (!file) return -ENOENT;
  return std::ranges::count(call.kernel.own_devices, file.status().st_dev) > 0 ? 0 : -EACCES;
}

int64_t execute_patiently(Call& call, const HostFd& fd, bool may_wait) {
  const int flags = fd.flags();
  ::fcntl(fd.get(), F_SETFL, flags | O_NONBLOCK);
  const int64_t result = call.execute();
  ::fcntl(fd.get(), F_SETFL, flags);
  if (result != -EAGAIN || !may_wait || (flags & O_NONBLOCK)) return result;
  return call.wait({}, call.kernel.env.clock.now() + 1ms) == Waited::kSignal ? Tracee::kInterrupted : kAgain;
}

void bind_udp(Call& call, const HostFd& fd) {
  sockaddr_in address{};
  socklen_t size = sizeof address;
  ::getsockname(fd.get(), reinterpret_cast<sockaddr*>(&address), &size);
  if (address.sin_family != AF_INET || address.sin_port != 0) return;
  address.sin_port = htons(call.kernel.tcp.free_port());
  (void)::bind(fd.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address);
}

}  // namespace mneme::sim::guest
