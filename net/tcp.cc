#include "net/tcp.h"

#include <fmt/format.h>
#include <linux/tcp.h>
#include <netinet/in.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <optional>
#include <system_error>

#include "core/base/check.h"
#include "core/fiber/scope.h"
#include "net/socket.h"
#include "net/tcp_stream.h"

namespace mneme::net {

namespace {

constexpr int kBacklog = 4096;
// Between the attempts to connect to the addresses of one name (RFC 8305, section 5). With many addresses the delay is
// shorter, so that a caller with a deadline of a second tries all of them.
constexpr Duration kAttemptDelay = 250ms;
constexpr Duration kLeastAttemptDelay = 10ms;
constexpr Duration kAllAttemptsBegun = 500ms;
constexpr Duration kLateAddressPause = 100ms;

template <class T>
bool has_failed_with(const Result<T>& result, ErrorCode code) {
  return !result && result.error().code == code;
}

std::string text_of(int error) { return std::generic_category().message(error); }

// On Linux, accepted sockets inherit these options from the listener, so accepting a connection costs one system call.
void set_options(int descriptor) {
  auto set = [&](int level, int option, int value) { ::setsockopt(descriptor, level, option, &value, sizeof value); };
  set(IPPROTO_TCP, TCP_NODELAY, 1);
  set(SOL_SOCKET, SO_KEEPALIVE, 1);
  set(IPPROTO_TCP, TCP_KEEPIDLE, 60);
  set(IPPROTO_TCP, TCP_KEEPINTVL, 20);
  set(IPPROTO_TCP, TCP_KEEPCNT, 3);
}

// Whether the file is the socket of a process that has ended.
bool is_abandoned(const sockaddr_un& address) {
  struct stat file{};
  if (::lstat(address.sun_path, &file) != 0 || !S_ISSOCK(file.st_mode)) return false;
  const int probe = ::socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  if (probe < 0) return false;
  const bool is_refused =
      ::connect(probe, reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0 && errno == ECONNREFUSED;
  ::close(probe);
  return is_refused;
}

}  // namespace

class TcpListener final : public env::Listener {
 public:
  TcpListener(TcpNetwork& network, int descriptor) : network_(network), socket_(network.loop_, descriptor) {}

  Result<void> start(const SocketAddress& wanted) {
    const int one = 1;
    const int zero = 0;
    ::setsockopt(socket_.descriptor(), SOL_SOCKET, SO_REUSEADDR, &one, sizeof one);
    if (wanted.storage.ss_family == AF_INET6)
      ::setsockopt(socket_.descriptor(), IPPROTO_IPV6, IPV6_V6ONLY, &zero, sizeof zero);
    set_options(socket_.descriptor());
    address_ = to_address(wanted);
    if (::bind(socket_.descriptor(), wanted.get(), wanted.size) != 0) return refused("bind", errno);
    if (::listen(socket_.descriptor(), kBacklog) != 0) return refused("listen", errno);
    SocketAddress bound;
    if (::getsockname(socket_.descriptor(), bound.get(), &bound.size) != 0) return refused("getsockname", errno);
    address_ = to_address(bound);
    return socket_.attach();
  }

  // Only the process's user can connect until the file's mode is changed.
  Result<void> start_at_path(const std::string& path) {
    address_ = {path};
    sockaddr_un wanted{.sun_family = AF_UNIX};
    if (path.size() >= sizeof wanted.sun_path)
      return fail(ErrorCode::kInvalid,
                  fmt::format("cannot listen on {}: the limit is {} bytes", path, sizeof wanted.sun_path - 1));
    path.copy(wanted.sun_path, path.size());
    if (is_abandoned(wanted)) ::unlink(path.c_str());
    ::fchmod(socket_.descriptor(), S_IRUSR | S_IWUSR);
    if (::bind(socket_.descriptor(), reinterpret_cast<const sockaddr*>(&wanted), sizeof wanted) != 0)
      return refused("bind", errno);
    owns_path_ = true;
    if (::listen(socket_.descriptor(), kBacklog) != 0) return refused("listen", errno);
    return socket_.attach();
  }

  ~TcpListener() override {
    if (owns_path_) ::unlink(address_.host.c_str());
  }

  Result<std::unique_ptr<env::Stream>> accept() override {
    network_.loop_.scheduler().throw_if_cancelled();
    network_.loop_.scheduler().yield_if_due();
    for (;;) {
      SocketAddress peer;
      int descriptor = ::accept4(socket_.descriptor(), peer.get(), &peer.size, SOCK_NONBLOCK | SOCK_CLOEXEC);
      if (descriptor >= 0) {
        auto stream = std::make_unique<TcpStream>(network_.loop_, descriptor, owns_path_ ? address_ : to_address(peer),
                                                  ++network_.streams_, owns_path_ ? nullptr : network_.carriers_.get());
        if (stream->socket().attach()) return stream;
        wait_out_shortage();
        continue;
      }
      switch (errno) {
        case EAGAIN:
          socket_.drained();
          socket_.wait_readable();
          break;
        case EMFILE:
        case ENFILE:
        case ENOBUFS:
        case ENOMEM: wait_out_shortage(); break;
        case EBADF:
        case EFAULT:
        case EINVAL:
        case ENOTSOCK:
        case EOPNOTSUPP:
          return fail(ErrorCode::kIo, fmt::format("accepting on {}: {}", env::to_string(address_), text_of(errno)));
        default: break;  // this connection failed while it was waiting (accept(2)); try the next one
      }
    }
  }

  const env::Address& address() const override { return address_; }

 private:
  // Descriptors or memory are missing. They become free when some connection closes, which no event reports, so poll.
  void wait_out_shortage() { network_.loop_.sleep_for(network_.loop_.scheduler(), 20ms); }

  Result<void> refused(const char* call, int error) const {
    ErrorCode code = error == EADDRINUSE                 ? ErrorCode::kBusy
                     : error == EACCES || error == EPERM ? ErrorCode::kRefused
                     : error == EADDRNOTAVAIL            ? ErrorCode::kNotFound
                     : error == EINVAL                   ? ErrorCode::kInvalid
                                                         : ErrorCode::kIo;
    return fail(code, fmt::format("cannot listen on {}: {}: {}",
                                  address_.is_path() ? address_.host : env::to_string(address_), call, text_of(error)));
  }

  TcpNetwork& network_;
  Socket socket_;
  env::Address address_;
  bool owns_path_ = false;
};

Result<std::unique_ptr<env::Listener>> TcpNetwork::listen(const env::Address& address) {
  if (address.is_path()) {
    const int descriptor = ::socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (descriptor < 0)
      return fail(ErrorCode::kIo, fmt::format("cannot listen on {}: socket: {}", address.host, text_of(errno)));
    auto listener = std::make_unique<TcpListener>(*this, descriptor);
    TRY(listener->start_at_path(address.host));
    return listener;
  }
  auto listener = listen_on_any(address);
  if (!has_failed_with(listener, ErrorCode::kNotFound)) return listener;
  if (!address_wait_) return fail(ErrorCode::kInvalid, listener.error().message);

  const int64_t seconds = address_wait_->longest / 1s;
  env::log(*address_wait_->trace, env::Level::kWarn, "node",
           "cannot listen on {} yet: no interface of this machine has that address; waiting up to {} s for it",
           env::to_string(address), seconds);
  for (const Instant end = loop_.now() + address_wait_->longest; loop_.now() < end;) {
    loop_.sleep_for(loop_.scheduler(), kLateAddressPause);
    listener = listen_on_any(address);
    if (!has_failed_with(listener, ErrorCode::kNotFound)) return listener;
  }
  return fail(ErrorCode::kTimeout,
              fmt::format("cannot listen on {}: no interface of this machine has got that address within {} s; compare "
                          "it with the output of `ip address`",
                          env::to_string(address), seconds));
}

Result<std::unique_ptr<env::Listener>> TcpNetwork::listen_on_any(const env::Address& address) {
  auto targets = resolver_.resolve(address);
  if (!targets)
    return fail(targets.error().code,
                fmt::format("cannot listen on {}: {}", env::to_string(address), targets.error().message));
  std::optional<Error> error;
  for (const SocketAddress& target : *targets) {
    auto listener = listen_on(target, address);
    const bool is_unassigned = has_failed_with(listener, ErrorCode::kNotFound);
    if (!is_unassigned && !has_failed_with(listener, ErrorCode::kInvalid)) return listener;
    // An address that may still appear counts more than one that cannot work, such as IPv6 on a machine without it.
    if (is_unassigned || !error) error = std::move(listener).error();
  }
  CHECK(error.has_value());
  return std::unexpected(std::move(*error));
}

Result<std::unique_ptr<env::Listener>> TcpNetwork::listen_on(const SocketAddress& wanted, const env::Address& named) {
  int descriptor = ::socket(wanted.storage.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  if (descriptor < 0) {
    ErrorCode code = errno == EAFNOSUPPORT ? ErrorCode::kInvalid : ErrorCode::kUnavailable;
    return fail(code, fmt::format("cannot listen on {}: socket: {}", env::to_string(named), text_of(errno)));
  }
  auto listener = std::make_unique<TcpListener>(*this, descriptor);
  TRY(listener->start(wanted));
  return listener;
}

Result<std::unique_ptr<env::Stream>> TcpNetwork::connect(const env::Address& address) {
  loop_.scheduler().throw_if_cancelled();
  const auto targets = TRY(resolver_.resolve(address));
  return targets.size() == 1 ? connect_to(targets.front(), address) : connect_to_any(targets, address);
}

// Begins the next attempt when all earlier ones have failed, or after a delay. The first connection wins.
Result<std::unique_ptr<env::Stream>> TcpNetwork::connect_to_any(const std::vector<SocketAddress>& targets,
                                                                const env::Address& named) {
  const Duration delay = std::clamp(kAllAttemptsBegun / (std::ssize(targets) - 1), kLeastAttemptDelay, kAttemptDelay);
  Result<std::unique_ptr<env::Stream>> best = fail(ErrorCode::kUnavailable, "");
  size_t pending = 0;
  fiber::Condition ended(loop_.scheduler());
  auto is_decided = [&] { return best || pending == 0; };
  TRY(fiber::with_scope(loop_.scheduler(), [&](fiber::Scope& scope) {
    for (const SocketAddress& target : targets) {
      ++pending;
      scope.spawn_daemon("connect", [&] {
        auto attempt = connect_to(target, named);
        // Of several errors, kRefused is the most informative: it shows that the machine is up.
        if (!best && (attempt || best.error().code != ErrorCode::kRefused)) best = std::move(attempt);
        --pending;
        ended.notify_one();
      });
      ended.wait_until(loop_.timers(), loop_.now() + delay, is_decided);
      if (best) return;
    }
    ended.wait_until(is_decided);
  }));
  loop_.scheduler().throw_if_cancelled();
  return best;
}

Result<std::unique_ptr<env::Stream>> TcpNetwork::connect_to(const SocketAddress& target, const env::Address& named) {
  auto failed = [&](int error) {
    ErrorCode code = error == ECONNREFUSED ? ErrorCode::kRefused
                     : error == ETIMEDOUT  ? ErrorCode::kTimeout
                                           : ErrorCode::kUnavailable;
    return fail(code, fmt::format("cannot connect to {}: {}", env::to_string(named), text_of(error)));
  };
  int descriptor = ::socket(target.storage.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  if (descriptor < 0) return failed(errno);
  auto stream = std::make_unique<TcpStream>(loop_, descriptor, to_address(target), ++streams_, carriers_.get());
  set_options(descriptor);
  bool connected = ::connect(descriptor, target.get(), target.size) == 0;
  if (!connected && errno != EINPROGRESS && errno != EINTR) return failed(errno);
  // Attach only after connect(): epoll reports EPOLLHUP for a socket that is not connecting yet.
  TRY(stream->socket().attach());
  if (!connected) {
    stream->socket().full();
    stream->socket().wait_writable();
    int error = 0;
    socklen_t size = sizeof error;
    if (::getsockopt(descriptor, SOL_SOCKET, SO_ERROR, &error, &size) != 0) error = errno;
    if (error != 0) return failed(error);
  }
  // If the target is a local port in the ephemeral range and has no listener, the kernel may pick the same port for
  // this end and connect the socket to itself.
  SocketAddress own;
  if (::getsockname(descriptor, own.get(), &own.size) == 0 && to_address(own) == to_address(target))
    return failed(ECONNREFUSED);
  return stream;
}

}  // namespace mneme::net
