// The network interfaces of a machine, such as lo and eth0, and the requests of netdevice(7) that ask about them.
#pragma once

#include <net/if.h>

#include <string_view>

#include "sim/world/ip.h"
#include "sim/world/machine.h"

namespace mneme::sim::guest {

inline constexpr int kLoopbackIndex = 1;
inline constexpr int kEthernetIndex = 2;
inline constexpr int kInterfaceQueue = 1000;  // packets

struct Interface {
  int index;
  std::string name;
  uint16_t type;  // ARPHRD_*
  uint32_t flags;
  int mtu;
  std::array<uint8_t, 6> hardware_address;
  ip::Assigned v4;
  std::optional<ip::Assigned> v6;

  bool is_loopback() const { return index == kLoopbackIndex; }
};

// The loopback comes first, and then one for each IPv4 address.
using Interfaces = std::vector<Interface>;
Interfaces interfaces_of(Machine& machine);

// Answers an ioctl() such as SIOCGIFADDR. Returns 0 or -errno.
int64_t describe_interface(const Interfaces& interfaces, uint32_t request, ifreq& about);
// The answer to SIOCGIFCONF.
std::vector<ifreq> list_interfaces(const Interfaces& interfaces);

}  // namespace mneme::sim::guest
