// A socket of rtnetlink(7), with which getifaddrs(), Go and `ip` list the interfaces, addresses and routes of their
// machine (interfaces.h). Nothing can be changed, so there are no notifications.
#pragma once

#include "sim/guest/network/interfaces.h"
#include "sim/guest/network/socket.h"

namespace mneme::sim::guest {

class NetlinkSocket final : public Socket {
 public:
  // `port`: the socket's address, unless bind() gives it another one.
  NetlinkSocket(SocketKind kind, Interfaces interfaces, uint32_t port)
      : Socket(kind), interfaces_(std::move(interfaces)), port_(port) {}

  int64_t bind(ByteView address) override;
  int64_t connect(ByteView) override { return 0; }
  Bytes name() const override;
  Bytes peer_name() const override;
  int64_t send(const SocketMessage& message, size_t offset, int flags) override;
  int64_t receive(SocketMessage& message, size_t room, int flags) override;
  int64_t unread() const override { return -ENOTTY; }
  uint32_t events() const override { return replies_.events(); }

 private:
  void answer(ByteView request);

  const Interfaces interfaces_;
  uint32_t port_;
  DatagramQueue replies_;
};

}  // namespace mneme::sim::guest
