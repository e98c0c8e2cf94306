// Real packet loss without privileges: a socket filter makes the kernel drop every packet for a socket, before TCP sees
// it.
#pragma once

#include <linux/filter.h>
#include <sys/socket.h>

#include "net/address.h"

namespace mneme::contract {

// Begins or ends the loss at all sockets of this process that have `port` at one of their ends.
inline void filter_sockets(uint16_t port, bool lose) {
  constexpr int kDescriptors = 1024;
  sock_filter drop{.code = BPF_RET | BPF_K, .k = 0};
  const sock_fprog program{.len = 1, .filter = &drop};
  for (int descriptor = 0; descriptor < kDescriptors; ++descriptor) {
    net::SocketAddress own;
    net::SocketAddress peer;
    if (::getsockname(descriptor, own.get(), &own.size) != 0) continue;
    ::getpeername(descriptor, peer.get(), &peer.size);
    if (net::to_address(own).port != port && net::to_address(peer).port != port) continue;
    ::setsockopt(descriptor, SOL_SOCKET, lose ? SO_ATTACH_FILTER : SO_DETACH_FILTER, &program, sizeof program);
  }
}

}  // namespace mneme::contract
