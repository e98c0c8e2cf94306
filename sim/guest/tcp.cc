#include "sim/guest/tcp.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include "sim/world/connection.h"

namespace mneme::sim::guest {

namespace {

constexpr uint32_t kSubnet = 10 << 24;
constexpr size_t kRelayBytes = 16 * 1024;
constexpr size_t kMostBacklog = 128;
// Set for both ends, so that runs do not depend on the host's default. Linux doubles the value, and calls a Unix socket
// writable while at most a quarter of that is in use.
constexpr int kSendBuffer = 64 * 1024;
constexpr size_t kFillerBytes = 40 * 1024;

bool is_loopback(uint32_t address) { return address >> 24 == 127; }

}  // namespace

std::string address_of(uint32_t machine) { return "10.0.0." + std::to_string(machine); }

// The defaults are those of tcp(7).
void TcpSocket::apply_options() const {
  auto option = [this](int level, int name, int otherwise) -> WorldTime {
    const auto found = options.find({level, name});
    return found == options.end() || found->second <= 0 ? otherwise : found->second;
  };
  constexpr WorldTime kSecond = 1000 * kMillisecond;
  constexpr WorldTime kLongest = 32'767;  // Linux refuses more
  const WorldTime user_timeout = option(IPPROTO_TCP, TCP_USER_TIMEOUT, 0) * kMillisecond;
  const WorldTime idle = std::min(option(IPPROTO_TCP, TCP_KEEPIDLE, 7200), kLongest) * kSecond;
  const WorldTime interval = std::min(option(IPPROTO_TCP, TCP_KEEPINTVL, 75), kLongest) * kSecond;
  const WorldTime probes = std::min(option(IPPROTO_TCP, TCP_KEEPCNT, 9), kLongest);
  const WorldTime silence = user_timeout != 0 ? std::max(user_timeout, idle + interval) : idle + probes * interval;
  if (stream)
    static_cast<MachineStream*>(stream)->set_timeouts(user_timeout, option(SOL_SOCKET, SO_KEEPALIVE, 0) ? silence : 0);
}

TcpSocket& Tcp::add(const HostFd& outer, HostFd inner) {
  for (const int fd : {outer.get(), inner.get()})
    ::setsockopt(fd, SOL_SOCKET, SO_SNDBUF, &kSendBuffer, sizeof kSendBuffer);
  TcpSocket& socket = sockets_.emplace_back();
  socket.inner = std::move(inner);
  return *(by_inode_[outer.status().st_ino] = &socket);
}

TcpSocket* Tcp::find(const struct stat& outer) {
  const auto found = S_ISSOCK(outer.st_mode) ? by_inode_.find(outer.st_ino) : by_inode_.end();
  return found == by_inode_.end() ? nullptr : found->second;
}

uint16_t Tcp::free_port() { return static_cast<uint16_t>(40'000 + ports_++ % 20'000); }

// With no events, waits until the guest has closed the socket.
void Tcp::wait(const TcpSocket& socket, short events) {
  pollfd fd{socket.inner.get(), events, 0};
  readiness_.wait({&fd, 1});
}

void Tcp::close(TcpSocket& socket, int error) {
  socket.error = error;
  socket.inner = {};
  readiness_.look();
}

int64_t Tcp::bind(TcpSocket& socket, Endpoint local) {
  if (socket.local.port != 0) return -EINVAL;
  if (local.address != INADDR_ANY && !is_loopback(local.address) && local.address != kSubnet + machine_.actor())
    return -EADDRNOTAVAIL;
  if (local.port == 0) local.port = free_port();
  if (const auto used = listeners_.find(local.port); used != listeners_.end()) {
    const TcpSocket& listener = *used->second;
    if (listener.inner.ready(0) == 0) return -EADDRINUSE;
    readiness_.wait({}, kNever, [&] { return !listener.inner; });
  }
  socket.local = local;
  return 0;
}

int64_t Tcp::listen(fiber::Scope& scope, TcpSocket& socket) {
  if (socket.state != TcpSocket::State::kNew) return socket.state == TcpSocket::State::kListening ? 0 : -EINVAL;
  if (socket.local.port == 0) bind(socket, {});
  auto made = env_.network.listen({"0.0.0.0", socket.local.port});
  if (!made) return -EADDRINUSE;
  socket.state = TcpSocket::State::kListening;
  listeners_[socket.local.port] = &socket;
  scope.spawn_daemon("listener", [this, &socket, listener = std::move(*made)]() mutable {
    (void)fiber::with_scope(env_.scheduler, [&](fiber::Scope& inner) {
      inner.spawn_daemon("backlog", [&] { fill_backlog(socket, *listener); });
      wait(socket, 0);
    });
    listener.reset();
    listeners_.erase(socket.local.port);
    socket.backlog.clear();
    close(socket, 0);
  });
  return 0;
}

void Tcp::fill_backlog(TcpSocket& socket, env::Listener& listener) {
  while (auto stream = listener.accept()) {
    if (is_loopback(socket.local.address) && (*stream)->peer().host != machine_.name()) continue;
    socket.backlog.push_back(std::move(*stream));
    ::send(socket.inner.get(), "!", 1, MSG_DONTWAIT);
    readiness_.look();
    readiness_.wait({}, kNever, [&] { return socket.backlog.size() < kMostBacklog; });
  }
}

void Tcp::accept(fiber::Scope& scope, TcpSocket& listener, const HostFd& outer, TcpSocket& socket) {
  char mark = 0;
  ::recv(outer.get(), &mark, 1, MSG_DONTWAIT);
  std::unique_ptr<env::Stream> stream = std::move(listener.backlog.front());
  listener.backlog.pop_front();
  const uint32_t client = machine_.world().find_machine(stream->peer().host)->actor();
  const bool own = client == machine_.actor();
  socket.state = TcpSocket::State::kConnected;
  socket.options = listener.options;
  socket.local = {own ? INADDR_LOOPBACK : kSubnet + machine_.actor(), listener.local.port};
  socket.peer = {own ? INADDR_LOOPBACK : kSubnet + client, stream->peer().port};
  scope.spawn_daemon("accepted", [this, &socket, stream = std::move(stream)] { relay(socket, *stream); });
}

int64_t Tcp::connect(fiber::Scope& scope, TcpSocket& socket, const HostFd& outer, Endpoint peer) {
  const bool own = is_loopback(peer.address) || peer.address == INADDR_ANY;
  const uint32_t server = own ? machine_.actor() : peer.address - kSubnet;
  if (server == 0 || server > machine_.world().machine_count()) return -ENETUNREACH;
  socket.state = TcpSocket::State::kConnecting;
  socket.local = {own ? INADDR_LOOPBACK : kSubnet + machine_.actor(),
                  socket.local.port != 0 ? socket.local.port : free_port()};
  socket.peer = peer;
  Bytes filler(kFillerBytes);
  ::send(outer.get(), filler.data(), filler.size(), MSG_DONTWAIT);
  scope.spawn_daemon("connected", [this, &socket, server, filler = std::move(filler)]() mutable {
    const auto stream = env_.network.connect({machine_.world().machine(server).name(), socket.peer.port});
    socket.state = stream ? TcpSocket::State::kConnected : TcpSocket::State::kFailed;
    if (!stream)
      return close(socket, stream.error().code == ErrorCode::kRefused   ? ECONNREFUSED
                           : stream.error().code == ErrorCode::kTimeout ? ETIMEDOUT
                                                                        : EHOSTUNREACH);
    ::recv(socket.inner.get(), filler.data(), filler.size(), MSG_DONTWAIT);
    filler = Bytes();
    readiness_.look();
    relay(socket, **stream);
  });
  return -EINPROGRESS;
}

void Tcp::relay(TcpSocket& socket, env::Stream& stream) {
  struct Relaying {
    TcpSocket& socket;
    ~Relaying() { socket.stream = nullptr; }
  } relaying{socket};
  socket.stream = &stream;
  socket.apply_options();
  const Result<void> ended = fiber::with_scope(env_.scheduler, [&](fiber::Scope& scope) {
    scope.spawn_daemon("to guest", [&] { return relay_to_guest(socket, stream); });
    return relay_from_guest(socket, stream);
  });
  close(socket, ended ? 0 : ECONNRESET);
}

Result<void> Tcp::relay_to_guest(TcpSocket& socket, env::Stream& stream) {
  Bytes buffer(kRelayBytes);
  for (;;) {
    const size_t got = TRY(stream.read(buffer));
    if (got == 0) ::shutdown(socket.inner.get(), SHUT_WR);
    for (size_t at = 0; at < got;) {
      const int64_t sent = or_errno(::send(socket.inner.get(), &buffer[at], got - at, MSG_DONTWAIT));
      if (sent == -EAGAIN)
        wait(socket, POLLOUT);
      else if (sent < 0)
        return {};  // the guest reads no more
      else
        at += static_cast<size_t>(sent);
    }
    readiness_.look();
    if (got == 0) return {};
  }
}

Result<void> Tcp::relay_from_guest(TcpSocket& socket, env::Stream& stream) {
  Bytes buffer(kRelayBytes);
  for (;;) {
    wait(socket, POLLIN);
    const int64_t got = or_errno(::recv(socket.inner.get(), buffer.data(), buffer.size(), MSG_DONTWAIT));
    if (got <= 0) break;
    TRY(stream.write(ByteView(buffer).first(static_cast<size_t>(got))));
  }
  if (socket.inner.ready(0) == 0) static_cast<MachineStream&>(stream).end_output();
  wait(socket, 0);
  return {};
}

}  // namespace mneme::sim::guest
