// A socket that the simulator implements: TCP (tcp.h), UDP (udp.h) or netlink (netlink.h).
//
// The methods are the system calls of a socket with O_NONBLOCK. They return -errno after an error, take and give
// addresses as the bytes of a sockaddr, and never suspend. A call that blocks tries again whenever changes() has grown
// (socket_call.h).
#pragma once

#include <sys/socket.h>

#include <deque>

#include "sim/guest/network/socket_options.h"
#include "sim/guest/network/watches.h"

namespace mneme::sim::guest {

inline constexpr uint32_t kReadable = POLLIN | POLLRDNORM;
inline constexpr uint32_t kWritable = POLLOUT | POLLWRNORM;
inline constexpr uint32_t kAllEvents = UINT16_MAX;

// The parts of a msghdr.
struct SocketMessage {
  Bytes data;
  Bytes address;  // The other socket's address; may be empty.
  Bytes control;
};

class Socket {
 public:
  explicit Socket(SocketKind kind) : options_(kind), kind_(kind) {}
  virtual ~Socket() = default;
  Socket(const Socket&) = delete;

  virtual int64_t bind(ByteView address) = 0;
  virtual int64_t connect(ByteView address) = 0;
  virtual int64_t shutdown(int /*how*/) { return -EOPNOTSUPP; }
  // Called when the socket's last descriptor has been closed.
  virtual void close() {}
  virtual Bytes name() const = 0;
  virtual Bytes peer_name() const = 0;  // Empty if the socket is not connected.

  // Sends the data from `offset` on, which is 0 for a datagram. Returns the number of bytes taken.
  virtual int64_t send(const SocketMessage& message, size_t offset, int flags) = 0;
  // Appends up to `room` bytes to the data. Returns their number, or the whole size of a datagram.
  virtual int64_t receive(SocketMessage& message, size_t room, int flags) = 0;
  // These answer FIONREAD and SIOCOUTQ.
  virtual int64_t unread() const = 0;
  virtual int64_t unsent() const { return 0; }

  virtual int64_t set_option(OptionName option, ByteView value) { return options_.set(option, value); }
  virtual int64_t get_option(OptionName option, Bytes& value);
  // Clears the pending error, and returns it as -errno, or 0 if there is none.
  int64_t take_error();

  // Returns the events that poll() would report.
  virtual uint32_t events() const = 0;
  uint64_t changes() const { return changes_; }
  const SocketKind& kind() const { return kind_; }
  const SocketOptions& options() const { return options_; }
  Watches& watches() { return watches_; }

 protected:
  // Call after anything that may have changed events(). `edges`: see Watches::update().
  void changed(uint32_t edges = 0);
  // Sets the two fields below as shutdown() asks.
  void shut(int how);
  // The events that follow from the three fields below.
  uint32_t closing_events() const;

  bool input_is_shut_ = false;
  bool output_is_shut_ = false;
  int error_ = 0;  // The pending errno, which the next call or SO_ERROR reports.
  SocketOptions options_;

 private:
  const SocketKind kind_;
  Watches watches_;
  uint64_t changes_ = 0;
};

// The datagrams that a socket has received.
class DatagramQueue {
 public:
  // Drops the datagram if the queue already takes more than `max_bytes` (SO_RCVBUF).
  void push(SocketMessage datagram, int max_bytes);
  // Behaves like Socket::receive().
  int64_t pop(SocketMessage& message, size_t room, int flags);
  int64_t next_size() const { return datagrams_.empty() ? 0 : std::ssize(datagrams_.front().data); }
  // A datagram can always be sent.
  uint32_t events() const { return kWritable | POLLWRBAND | (datagrams_.empty() ? 0 : kReadable); }

 private:
  std::deque<SocketMessage> datagrams_;
  int64_t bytes_ = 0;  // Includes Linux's overhead for each datagram.
};

}  // namespace mneme::sim::guest
