// Makes a simulated socket visible to the guest's epoll instances, which are those of Linux.
//
// In place of the socket, epoll_ctl() registers an eventfd of the simulator, which is readable exactly while the socket
// has one of the wanted events. So Linux still implements edge triggering, EPOLLONESHOT, the order of events, nested
// instances, dup and fork. The eventfd is registered with a WatchKey as its data, by which epoll_wait() finds the
// guest's own data and the socket's events.
#pragma once

#include <sys/epoll.h>

#include <optional>
#include <vector>

#include "sim/guest/host/host_fd.h"

namespace mneme::sim::guest {

struct WatchKey {
  // Tells a key from the data of other descriptors: no pointer, descriptor or counter has these upper bits.
  static constexpr uint64_t kMark = 0xb5'9e37;

  uint64_t watch : 12;
  uint64_t socket : 28;
  uint64_t mark : 24 = kMark;
};

// The registrations of one socket. `ready` is always Socket::events().
class Watches {
 public:
  // Answers epoll_ctl(). `fd` is the guest's descriptor of the socket, and `socket` is the number for the WatchKey.
  int64_t control(const HostFd& epoll, int operation, int fd, epoll_event wanted, uint32_t socket, uint32_t ready);
  // `edges`: the events that have occurred anew, even if they were ready before.
  void update(uint32_t ready, uint32_t edges);
  // The event that the guest is to get for this key.
  std::optional<epoll_event> event_for(WatchKey key, uint32_t ready) const;
  void clear() { watches_.clear(); }

 private:
  // Nothing tells the simulator that an instance was closed. So equal registrations share a Watch; otherwise a program
  // that makes an instance for each wait would pile them up.
  struct Watch {
    WatchKey key;
    int fd;
    epoll_event wanted;
    HostFd signal;  // the eventfd
    bool is_signalled = false;
    uint32_t instances = 0;  // The number of epoll instances that have the eventfd. At 0, the Watch is free.

    int64_t control(const HostFd& epoll, int operation, uint32_t events) const;
  };

  bool contains(const HostFd& epoll, int fd) const;
  int64_t add(const HostFd& epoll, int fd, epoll_event wanted, uint32_t socket);
  int64_t modify(const HostFd& epoll, int fd, epoll_event wanted);
  int64_t remove(const HostFd& epoll, int fd);

  std::vector<Watch> watches_;  // Indexed by WatchKey::watch.
};

}  // namespace mneme::sim::guest
