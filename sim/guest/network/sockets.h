// The simulated sockets of one guest (socket.h), and the descriptors that stand for them.
//
// A guest's descriptor is a Unix socket that never carries a byte, the placeholder. The simulator has the other end of
// it, which hangs up when the last copy of the descriptor is closed. So Linux implements close, dup, fork, exec,
// O_NONBLOCK and the passing of descriptors, and the guest does not stop at these calls. No guest ever has a real
// socket of another family than AF_UNIX.
#pragma once

#include "sim/guest/host/readiness.h"
#include "sim/guest/network/tcp.h"
#include "sim/guest/network/udp.h"

namespace mneme::sim::guest {

class Sockets final : ip::Stack {
 public:
  // Spawns fibers in `scope`, which ends before this object.
  Sockets(Machine& machine, Readiness& readiness, fiber::Scope& scope);
  ~Sockets() override;

  // Placeholders connect to the switchboard: a Unix socket in the guest's network namespace, which only the guest can
  // create. Call start() with a new such socket before the first add().
  bool is_started() const { return static_cast<bool>(switchboard_); }
  void start(HostFd switchboard);

  OrErrno<std::shared_ptr<Socket>> make(SocketKind kind);
  // `placeholder` is a new Unix socket of the guest. Returns false if the simulator has no descriptor left.
  bool add(const HostFd& placeholder, std::shared_ptr<Socket> socket);
  // Returns null if the descriptor with this status is not a placeholder. The socket lives as long as any copy of the
  // descriptor.
  Socket* find(const struct stat& status);

  // Background fibers call these two when needed. A system call runs them first if its result depends on what has
  // arrived or was closed.
  void catch_up() { tcp_.catch_up(); }
  void notice_closes();

  // epoll_ctl() for the placeholder with this status; see watches.h.
  int64_t watch(const HostFd& epoll, int operation, int fd, const struct stat& status, epoll_event wanted);
  // Turns an event of Linux into that of the guest.
  epoll_event translate(epoll_event event) const;

 private:
  using Inode = std::pair<dev_t, ino_t>;
  struct Entry {
    std::shared_ptr<Socket> socket;
    HostFd other_end;
    Inode placeholder;
  };

  ip::Admission admit(const ip::Flow& flow) override;
  void accept(const ip::Flow& flow, std::unique_ptr<MachineStream> stream) override;
  bool deliver(const ip::Flow& flow, ByteView datagram) override;
  void bounce(const ip::Flow& flow) override;
  size_t listeners() const override { return tcp_.listeners(); }

  void announce_events();

  Machine& machine_;
  Readiness& readiness_;
  fiber::Scope& scope_;
  HostFd switchboard_;
  HostFd hangups_;  // an epoll instance with all other ends
  bool has_new_events_ = false;
  fiber::Condition new_events_;
  Tcp tcp_;
  Udp udp_;
  uint32_t added_ = 0;
  std::map<uint32_t, Entry> entries_;  // Keyed by socket number, which counts in the order of add().
  std::map<Inode, uint32_t> numbers_;  // never iterated, because inodes differ between runs
};

}  // namespace mneme::sim::guest
