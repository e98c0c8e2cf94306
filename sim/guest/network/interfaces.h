// The network interfaces of a machine, lo and eth0, and the requests of netdevice(7) that ask about them.
#pragma once

#include <net/if.h>

#include <string_view>

#include "sim/world/ip.h"

namespace mneme::sim::guest {

inline constexpr int kLoopbackIndex = 1;
inline constexpr int kEthernetIndex = 2;
inline constexpr int kInterfaceQueue = 1000;  // packets

struct InterfaceAddress {
  ip::Address address;
  uint8_t prefix;  // bits of the network

  // `other` without the bits after the prefix.
  ip::Address masked(const ip::Address& other) const;
};

struct Interface {
  int index;
  std::string_view name;
  uint16_t type;  // ARPHRD_*
  uint32_t flags;
  int mtu;
  std::array<uint8_t, 6> hardware_address;
  InterfaceAddress v4;
  InterfaceAddress v6;

  bool is_loopback() const { return index == kLoopbackIndex; }
};

std::array<Interface, 2> interfaces_of(uint32_t machine);

// Answers an ioctl() such as SIOCGIFADDR. Returns 0 or -errno.
int64_t describe_interface(uint32_t machine, uint32_t request, ifreq& about);
// The answer to SIOCGIFCONF.
std::vector<ifreq> list_interfaces(uint32_t machine);

}  // namespace mneme::sim::guest
