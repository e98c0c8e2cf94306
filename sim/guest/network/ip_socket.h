// What TCP and UDP sockets have in common: addresses, ports and routes.
//
// A socket of AF_INET6 also speaks IPv4, with addresses such as ::ffff:10.0.0.1, unless it has IPV6_V6ONLY.
#pragma once

#include <netinet/in.h>

#include <expected>
#include <map>

#include "sim/guest/network/socket.h"
#include "sim/world/ip.h"
#include "sim/world/machine.h"

namespace mneme::sim::guest {

// A value, or -errno.
template <class T>
using OrErrno = std::expected<T, int64_t>;

// The sockaddr_in or sockaddr_in6.
Bytes socket_address(int family, const ip::Endpoint& endpoint);

class IpSocket;

// The ports of one protocol on one machine. Outlives its sockets.
struct Ports {
  std::multimap<uint16_t, IpSocket*> holders;  // The holders of one port are ordered oldest first.
  uint64_t ephemeral = 0;                      // ports tried so far for sockets that have asked for none
};

class IpSocket : public Socket {
 public:
  IpSocket(SocketKind kind, Machine& machine, Ports& ports);
  ~IpSocket() override { release_port(); }

  int64_t bind(ByteView address) override;
  Bytes name() const override { return socket_address(kind().family, local_); }
  int64_t set_option(OptionName option, ByteView value) override;

  const ip::Endpoint& local() const { return local_; }
  const ip::Endpoint& peer() const { return peer_; }
  // Whether packets to this address of the machine may reach the socket.
  bool covers(const ip::Address& address) const;
  virtual bool is_listening() const { return false; }

  // Selects the receiver of a flow among the sockets that cover it, given oldest first. Returns null if there are none.
  static IpSocket* select(std::vector<IpSocket*> candidates, const ip::Flow& flow);

 protected:
  ip::Version version() const { return kind().family == AF_INET ? ip::Version::k4 : ip::Version::k6; }
  bool is_v6_only() const { return options_.is_on(SOL_IPV6, IPV6_V6ONLY); }
  static OrErrno<ip::Endpoint> parse(int family, ByteView address);
  // Chooses the source address, and replaces a wildcard in the destination.
  OrErrno<ip::Flow> route(ip::Endpoint to) const;
  // Returns the number of the machine that has the address, or 0.
  uint32_t machine_at(const ip::Address& address) const;
  const ip::Layout& layout() const;

  bool has_port() const { return holding_.has_value(); }
  // Takes an ephemeral port unless the socket has a port. Returns false if all are in use.
  bool ensure_port();
  void hold_port(uint16_t port);
  void release_port();
  // Whether another socket keeps this one from using its local address with the port.
  bool is_taken(uint16_t port) const;

  Machine& machine_;
  ip::Endpoint local_;
  ip::Endpoint peer_;   // The port is 0 if there is no peer.
  ip::Endpoint bound_;  // The endpoint given to bind(). Its parts that are not wildcards outlast a connection.

 private:
  bool may_bind(const ip::Address& address) const;

  Ports& ports_;
  std::optional<decltype(Ports::holders)::iterator> holding_;
};

}  // namespace mneme::sim::guest
