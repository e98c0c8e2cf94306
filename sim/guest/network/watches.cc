#include "sim/guest/network/watches.h"

#include <sys/eventfd.h>

#include <algorithm>
#include <bit>

namespace mneme::sim::guest {

namespace {

constexpr uint32_t kMaxWatches = 1 << 12;  // per socket; see WatchKey
constexpr uint32_t kAlwaysWanted = EPOLLERR | EPOLLHUP;
constexpr uint32_t kEpollModes = EPOLLET | EPOLLONESHOT | EPOLLEXCLUSIVE;
constexpr uint32_t kAllowedIfExclusive = EPOLLIN | EPOLLOUT | kAlwaysWanted | EPOLLWAKEUP | EPOLLET | EPOLLEXCLUSIVE;

}  // namespace

int64_t Watches::Watch::control(const HostFd& epoll, int operation, uint32_t events) const {
  epoll_event event{EPOLLIN | (events & kEpollModes), {.u64 = std::bit_cast<uint64_t>(key)}};
  return or_errno(::epoll_ctl(epoll.get(), operation, signal.get(), &event));
}

int64_t Watches::control(const HostFd& epoll, int operation, int fd, epoll_event wanted, uint32_t socket,
                         uint32_t ready) {
  if (operation == EPOLL_CTL_DEL) return remove(epoll, fd);
  if (operation != EPOLL_CTL_ADD && operation != EPOLL_CTL_MOD) return -EINVAL;
  if ((wanted.events & EPOLLEXCLUSIVE) && (operation == EPOLL_CTL_MOD || (wanted.events & ~kAllowedIfExclusive)))
    return -EINVAL;
  if (operation == EPOLL_CTL_ADD && contains(epoll, fd)) return -EEXIST;
  wanted.events |= kAlwaysWanted;
  const int64_t result = operation == EPOLL_CTL_ADD ? add(epoll, fd, wanted, socket) : modify(epoll, fd, wanted);
  update(ready, 0);
  return result;
}

bool Watches::contains(const HostFd& epoll, int fd) const {
  return std::ranges::any_of(watches_, [&](const Watch& watch) {
    if (watch.fd != fd) return false;
    if (watch.control(epoll, EPOLL_CTL_ADD, 0) == -EEXIST) return true;
    watch.control(epoll, EPOLL_CTL_DEL, 0);
    return false;
  });
}

int64_t Watches::add(const HostFd& epoll, int fd, epoll_event wanted, uint32_t socket) {
  auto watch = std::ranges::find_if(watches_, [&](const Watch& one) {
    return one.fd == fd && one.wanted.events == wanted.events && one.wanted.data.u64 == wanted.data.u64;
  });
  if (watch == watches_.end()) watch = std::ranges::find(watches_, 0u, &Watch::instances);
  if (watch == watches_.end()) {
    HostFd signal(::eventfd(0, EFD_NONBLOCK));
    if (!signal || watches_.size() == kMaxWatches) return -ENOSPC;
    watch = watches_.insert(watch, {{watches_.size(), socket}, fd, wanted, std::move(signal)});
  }
  if (const int64_t error = watch->control(epoll, EPOLL_CTL_ADD, wanted.events)) return error;
  watch->fd = fd;
  watch->wanted = wanted;
  ++watch->instances;
  return 0;
}

int64_t Watches::modify(const HostFd& epoll, int fd, epoll_event wanted) {
  for (Watch& watch : watches_) {
    const int64_t error = watch.fd == fd ? watch.control(epoll, EPOLL_CTL_MOD, wanted.events) : -ENOENT;
    if (error == -ENOENT) continue;
    if (error != 0) return error;
    if (watch.instances == 1) {
      watch.wanted = wanted;
      return 0;
    }
    remove(epoll, fd);
    return add(epoll, fd, wanted, watch.key.socket);
  }
  return -ENOENT;
}

int64_t Watches::remove(const HostFd& epoll, int fd) {
  for (Watch& watch : watches_) {
    if (watch.fd != fd || watch.control(epoll, EPOLL_CTL_DEL, 0) != 0) continue;
    --watch.instances;
    return 0;
  }
  return -ENOENT;
}

void Watches::update(uint32_t ready, uint32_t edges) {
  for (Watch& watch : watches_) {
    const bool is_ready = watch.instances > 0 && (ready & watch.wanted.events) != 0;
    if (is_ready && (!watch.is_signalled || (edges & watch.wanted.events) != 0)) ::eventfd_write(watch.signal.get(), 1);
    if (eventfd_t count = 0; !is_ready && watch.is_signalled) ::eventfd_read(watch.signal.get(), &count);
    watch.is_signalled = is_ready;
  }
}

std::optional<epoll_event> Watches::event_for(WatchKey key, uint32_t ready) const {
  if (key.watch >= watches_.size()) return {};
  const epoll_event& wanted = watches_[key.watch].wanted;
  return epoll_event{wanted.events & ready, wanted.data};
}

}  // namespace mneme::sim::guest
