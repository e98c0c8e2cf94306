#include "sim/guest/network/sockets.h"

#include <linux/netlink.h>
#include <sys/un.h>

#include <bit>

#include "sim/guest/network/netlink.h"

namespace mneme::sim::guest {

namespace {

constexpr sockaddr_un kSwitchboard{AF_UNIX, "\0mneme"};

const sockaddr* switchboard_address() { return reinterpret_cast<const sockaddr*>(&kSwitchboard); }

}  // namespace

Sockets::Sockets(Machine& machine, Readiness& readiness, fiber::Scope& scope)
    : machine_(machine),
      readiness_(readiness),
      scope_(scope),
      new_events_(scope.scheduler()),
      tcp_(machine, scope, [this] { announce_events(); }),
      udp_(machine) {}

Sockets::~Sockets() {
  machine_.world().network().unplug(machine_.actor(), *this);
  while (!entries_.empty()) entries_.erase(entries_.begin());  // in an order that does not depend on the library
}

void Sockets::start(HostFd switchboard) {
  hangups_ = HostFd(::epoll_create1(0));
  if (!hangups_ || ::bind(switchboard.get(), switchboard_address(), sizeof kSwitchboard) != 0) return;
  ::listen(switchboard.get(), 1);
  switchboard_ = std::move(switchboard);
  machine_.world().network().plug(machine_.actor(), *this);
  scope_.spawn_daemon("arrivals", [this] {
    for (;;) {
      new_events_.wait_until([this] { return std::exchange(has_new_events_, false); });
      scope_.scheduler().throw_if_cancelled();
      catch_up();
      readiness_.look();
    }
  });
  scope_.spawn_daemon("closes", [this] {
    for (pollfd hangup{hangups_.get(), POLLIN, 0};;) {
      readiness_.wait({&hangup, 1});
      scope_.scheduler().throw_if_cancelled();
      notice_closes();
    }
  });
}

// --- Descriptors

OrErrno<std::shared_ptr<Socket>> Sockets::make(SocketKind kind) {
  if (kind.type < 0 || kind.type > SOCK_PACKET) return std::unexpected(-EINVAL);
  if (kind.family == AF_NETLINK) {
    if (kind.type != SOCK_RAW && kind.type != SOCK_DGRAM) return std::unexpected(-ESOCKTNOSUPPORT);
    if (kind.protocol != NETLINK_ROUTE) return std::unexpected(-EPROTONOSUPPORT);
    return std::make_shared<NetlinkSocket>(kind, interfaces_of(machine_), added_ + 1);
  }
  if (kind.family != AF_INET && kind.family != AF_INET6) return std::unexpected(-EAFNOSUPPORT);
  auto is = [&](int type, int protocol) {
    return kind.type == type && (kind.protocol == 0 || kind.protocol == protocol);
  };
  if (is(SOCK_STREAM, IPPROTO_TCP)) return std::make_shared<TcpSocket>(tcp_, kind.family);
  if (is(SOCK_DGRAM, IPPROTO_UDP)) return std::make_shared<UdpSocket>(udp_, kind.family);
  if (kind.type == SOCK_RAW) return std::unexpected(kind.protocol != 0 ? -EPERM : -EPROTONOSUPPORT);
  return std::unexpected(kind.type == SOCK_STREAM || kind.type == SOCK_DGRAM ? -EPROTONOSUPPORT : -ESOCKTNOSUPPORT);
}

bool Sockets::add(const HostFd& placeholder, std::shared_ptr<Socket> socket) {
  // A connection that accept() cannot take would wait there for the next placeholder, so a descriptor must be free.
  if (!HostFd(::dup(switchboard_.get()))) return false;
  if (::connect(placeholder.get(), switchboard_address(), sizeof kSwitchboard) != 0) return false;
  HostFd other_end(::accept(switchboard_.get(), nullptr, nullptr));
  epoll_event hangup{EPOLLHUP | EPOLLONESHOT, {.u32 = ++added_}};
  if (::epoll_ctl(hangups_.get(), EPOLL_CTL_ADD, other_end.get(), &hangup) != 0) return false;
  const struct stat status = placeholder.status();
  const Inode inode(status.st_dev, status.st_ino);
  entries_[added_] = {std::move(socket), std::move(other_end), inode};
  numbers_[inode] = added_;
  return true;
}

Socket* Sockets::find(const struct stat& status) {
  const auto found = S_ISSOCK(status.st_mode) ? numbers_.find({status.st_dev, status.st_ino}) : numbers_.end();
  if (found == numbers_.end()) return nullptr;
  Socket* socket = entries_.at(found->second).socket.get();
  notice_closes();  // The socket's peer may be on this machine, and may have been closed.
  return socket;
}

void Sockets::notice_closes() {
  catch_up();
  for (epoll_event hangup{}; !entries_.empty() && ::epoll_wait(hangups_.get(), &hangup, 1, 0) == 1;) {
    const Entry entry = std::move(entries_.extract(uint32_t{hangup.data.u32}).mapped());
    numbers_.erase(entry.placeholder);
    entry.socket->watches().clear();
    entry.socket->close();
    catch_up();
  }
}

int64_t Sockets::watch(const HostFd& epoll, int operation, int fd, const struct stat& status, epoll_event wanted) {
  const uint32_t number = numbers_.at({status.st_dev, status.st_ino});
  Socket& socket = *entries_.at(number).socket;
  return socket.watches().control(epoll, operation, fd, wanted, number, socket.events());
}

epoll_event Sockets::translate(epoll_event event) const {
  const auto key = std::bit_cast<WatchKey>(uint64_t{event.data.u64});
  const auto found = key.mark == WatchKey::kMark ? entries_.find(key.socket) : entries_.end();
  if (found == entries_.end()) return event;
  Socket& socket = *found->second.socket;
  return socket.watches().event_for(key, socket.events()).value_or(event);
}

// --- Arrivals

void Sockets::announce_events() {
  has_new_events_ = true;
  new_events_.notify_one();
}

ip::Admission Sockets::admit(const ip::Flow& flow) {
  const TcpSocket* listener = tcp_.listener_for(flow);
  if (!listener) return ip::Admission::kRefused;
  return listener->has_room() ? ip::Admission::kAdmitted : ip::Admission::kBacklogFull;
}

void Sockets::accept(const ip::Flow& flow, std::unique_ptr<MachineStream> stream) {
  tcp_.listener_for(flow)->enqueue(flow, std::move(stream));
  announce_events();
}

bool Sockets::deliver(const ip::Flow& flow, ByteView datagram) {
  announce_events();
  return udp_.deliver(flow, datagram);
}

void Sockets::bounce(const ip::Flow& flow) {
  announce_events();
  udp_.bounce(flow);
}

}  // namespace mneme::sim::guest
