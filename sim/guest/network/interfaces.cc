#include "sim/guest/network/interfaces.h"

#include <net/if_arp.h>
#include <sys/ioctl.h>

#include "sim/guest/network/ip_socket.h"
#include "sim/world/network.h"

namespace mneme::sim::guest {

Interfaces interfaces_of(Machine& machine) {
  constexpr uint32_t kHasCarrier = 1 << 16;  // IFF_LOWER_UP
  constexpr uint32_t kWorks = IFF_UP | IFF_RUNNING | kHasCarrier;
  Interfaces all{{.index = kLoopbackIndex,
                  .name = "lo",
                  .type = ARPHRD_LOOPBACK,
                  .flags = kWorks | IFF_LOOPBACK,
                  .mtu = 65'536,
                  .hardware_address = {},
                  .v4 = {ip::Address::loopback(ip::Version::k4), 8},
                  .v6 = {{ip::Address::loopback(ip::Version::k6), 128}}}};
  const ip::Layout& layout = machine.world().network().layout;
  for (uint8_t nth = 0; const ip::Assigned& v4 : layout.addresses_of(machine.actor(), ip::Version::k4)) {
    all.push_back({.index = kEthernetIndex + nth,
                   .name = "eth" + std::to_string(nth),
                   .type = ARPHRD_ETHER,
                   .flags = kWorks | IFF_BROADCAST | IFF_MULTICAST,
                   .mtu = 1500,
                   .hardware_address = {2, 0, 10, 0, nth, static_cast<uint8_t>(machine.actor())},
                   .v4 = v4,
                   .v6 = {}});
    if (nth++ == 0) all.back().v6 = layout.addresses_of(machine.actor(), ip::Version::k6).front();
  }
  return all;
}

int64_t describe_interface(const Interfaces& interfaces, uint32_t request, ifreq& about) {
  const std::string_view name(about.ifr_name, ::strnlen(about.ifr_name, IFNAMSIZ));
  const auto found = request == SIOCGIFNAME ? std::ranges::find(interfaces, about.ifr_ifindex, &Interface::index)
                                            : std::ranges::find(interfaces, name, &Interface::name);
  if (found == interfaces.end()) return -ENODEV;
  auto give = [&](const ip::Address& address) {
    about.ifr_addr = unpacked<sockaddr>(socket_address(AF_INET, {address}));
  };
  switch (request) {
    case SIOCGIFNAME: about.ifr_name[found->name.copy(about.ifr_name, IFNAMSIZ)] = '\0'; break;
    case SIOCGIFINDEX: about.ifr_ifindex = found->index; break;
    case SIOCGIFFLAGS: about.ifr_flags = static_cast<short>(found->flags); break;
    case SIOCGIFMTU: about.ifr_mtu = found->mtu; break;
    case SIOCGIFMETRIC: about.ifr_metric = 0; break;
    case SIOCGIFTXQLEN: about.ifr_qlen = kInterfaceQueue; break;
    case SIOCGIFADDR:
    case SIOCGIFDSTADDR: give(found->v4.address); break;
    case SIOCGIFNETMASK: give(found->v4.masked(ip::Address::v4(255, 255, 255, 255))); break;
    case SIOCGIFBRDADDR: give(found->is_loopback() ? ip::Address::any(ip::Version::k4) : found->v4.broadcast()); break;
    case SIOCGIFHWADDR:
      about.ifr_hwaddr = {found->type, {}};
      std::ranges::copy(found->hardware_address, about.ifr_hwaddr.sa_data);
      break;
    default: return -EOPNOTSUPP;
  }
  return 0;
}

std::vector<ifreq> list_interfaces(const Interfaces& interfaces) {
  std::vector<ifreq> all;
  for (const Interface& interface : interfaces) {
    ifreq& about = all.emplace_back();
    std::memset(&about, 0, sizeof about);
    interface.name.copy(about.ifr_name, IFNAMSIZ);
    describe_interface(interfaces, SIOCGIFADDR, about);
  }
  return all;
}

}  // namespace mneme::sim::guest
