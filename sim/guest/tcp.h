// Connects the TCP sockets of a guest to the simulated network (sim/world/network.h).
//
// What a guest takes for a TCP socket is one end of a pair of Unix sockets. The simulator has the other end, and two
// fibers copy between it and a simulated connection. So Linux itself implements reading, epoll, dup and fork:
//
//   listening    one byte waits in the pair for each connection that can be accepted, so the socket is readable
//   connecting   the guest's send buffer is full of filler, so the socket is not writable
//   broken       the simulator's end is closed, and TcpSocket::error says why
//
// Machine n has the address 10.0.0.n. Results are those of system calls: -errno after an error.
#pragma once

#include <deque>
#include <map>

#include "sim/guest/host_fd.h"
#include "sim/guest/readiness.h"
#include "sim/world/machine.h"

namespace mneme::sim::guest {

// An IPv4 address and a port, in the byte order of the host.
struct Endpoint {
  uint32_t address = 0;
  uint16_t port = 0;
};

std::string address_of(uint32_t machine);

struct TcpSocket {
  enum class State : uint8_t { kNew, kListening, kConnecting, kConnected, kFailed };

  HostFd inner;  // the simulator's end; none: closed
  State state = State::kNew;
  Endpoint local = {};
  Endpoint peer = {};
  int error = 0;                                          // for the next call, or SO_ERROR
  std::deque<std::unique_ptr<env::Stream>> backlog = {};  // of a listener
  std::map<std::pair<int, int>, int> options = {};        // by level and name
  env::Stream* stream = nullptr;                          // while it is connected

  // Gives the connection the timeouts that TCP_USER_TIMEOUT and keep-alive ask for. Other options have no effect.
  void apply_options() const;
};

class Tcp {
 public:
  Tcp(Env& env, Machine& machine, Readiness& readiness) : env_(env), machine_(machine), readiness_(readiness) {}

  // `outer`: the guest's end. Sockets live as long as this object.
  TcpSocket& add(const HostFd& outer, HostFd inner);
  // Null: the descriptor with this status is no TCP socket.
  TcpSocket* find(const struct stat& outer);
  uint16_t free_port();

  // These may suspend until a closed listener has given up its port. Fibers are spawned in `scope`.
  int64_t bind(TcpSocket& socket, Endpoint local);
  int64_t listen(fiber::Scope& scope, TcpSocket& socket);
  // Returns -EINPROGRESS if connecting has begun.
  int64_t connect(fiber::Scope& scope, TcpSocket& socket, const HostFd& outer, Endpoint peer);
  // Gives the first connection of the listener's backlog to a new socket.
  void accept(fiber::Scope& scope, TcpSocket& listener, const HostFd& outer, TcpSocket& socket);

 private:
  void wait(const TcpSocket& socket, short events);
  void fill_backlog(TcpSocket& socket, env::Listener& listener);
  void relay(TcpSocket& socket, env::Stream& stream);
  Result<void> relay_to_guest(TcpSocket& socket, env::Stream& stream);
  Result<void> relay_from_guest(TcpSocket& socket, env::Stream& stream);
  void close(TcpSocket& socket, int error);

  Env& env_;
  Machine& machine_;
  Readiness& readiness_;
  std::deque<TcpSocket> sockets_;
  std::map<ino_t, TcpSocket*> by_inode_;  // of the guest's end; never iterated, because the numbers differ between runs
  std::map<uint16_t, TcpSocket*> listeners_;  // by port
  uint32_t ports_ = 0;                        // given out by free_port()
};

}  // namespace mneme::sim::guest
