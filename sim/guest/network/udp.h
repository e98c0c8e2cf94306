// The UDP sockets of a guest. A datagram to the own machine arrives within the call, as on Linux; all others meet the
// faults of sim/world/datagrams.h. A broadcast or multicast goes to each machine separately.
#pragma once

#include <set>

#include "sim/guest/network/ip_socket.h"

namespace mneme::sim::guest {

// The state that the UDP sockets of one machine share. Outlives them.
class Udp {
 public:
  explicit Udp(Machine& machine) : machine_(machine) {}

  // See ip::Stack.
  bool deliver(const ip::Flow& flow, ByteView datagram);
  void bounce(const ip::Flow& flow);

 private:
  friend class UdpSocket;

  std::vector<IpSocket*> candidates_for(const ip::Flow& flow) const;

  Machine& machine_;
  Ports ports_;
};

class UdpSocket final : public IpSocket {
 public:
  UdpSocket(Udp& udp, int family) : IpSocket({family, SOCK_DGRAM, IPPROTO_UDP}, udp.machine_, udp.ports_), udp_(udp) {}

  int64_t connect(ByteView address) override;
  int64_t shutdown(int how) override;
  Bytes peer_name() const override { return peer_.port != 0 ? socket_address(kind().family, peer_) : Bytes(); }
  int64_t send(const SocketMessage& message, size_t offset, int flags) override;
  int64_t receive(SocketMessage& message, size_t room, int flags) override;
  int64_t unread() const override { return received_.next_size(); }
  int64_t set_option(OptionName option, ByteView value) override;
  uint32_t events() const override { return received_.events() | closing_events(); }

 private:
  friend class Udp;

  // An empty `address` means the connected peer.
  OrErrno<ip::Flow> route_to(ByteView address) const;
  void transmit();
  bool wants(const ip::Flow& flow) const;
  void enqueue(const ip::Flow& flow, ByteView datagram);
  Bytes packet_information(const ip::Flow& flow) const;
  int64_t change_membership(bool joins, const ip::Address& group);

  Udp& udp_;
  bool is_connected_ = false;
  DatagramQueue received_;
  std::multiset<ip::Address> groups_;  // multicast groups that the socket has joined, once for each interface
  // The datagram that send() is putting together; MSG_MORE and UDP_CORK keep it from one call to the next.
  std::optional<ip::Flow> pending_flow_;
  Bytes pending_;
};

}  // namespace mneme::sim::guest
