#include "sim/guest/network/interfaces.h"

#include <net/if_arp.h>
#include <sys/ioctl.h>

#include "sim/guest/network/ip_socket.h"

namespace mneme::sim::guest {

ip::Address InterfaceAddress::masked(const ip::Address& other) const {
  Bytes network(other.packed().size());
  std::ranges::copy(other.packed().first(prefix / 8), network.begin());
  return ip::Address::unpack(network);
}

std::array<Interface, 2> interfaces_of(uint32_t machine) {
  constexpr uint32_t kHasCarrier = 1 << 16;  // IFF_LOWER_UP
  constexpr uint32_t kWorks = IFF_UP | IFF_RUNNING | kHasCarrier;
  return {{{.index = kLoopbackIndex,
            .name = "lo",
            .type = ARPHRD_LOOPBACK,
            .flags = kWorks | IFF_LOOPBACK,
            .mtu = 65'536,
            .hardware_address = {},
            .v4 = {ip::Address::loopback(ip::Version::k4), 8},
            .v6 = {ip::Address::loopback(ip::Version::k6), 128}},
           {.index = kEthernetIndex,
            .name = "eth0",
            .type = ARPHRD_ETHER,
            .flags = kWorks | IFF_BROADCAST | IFF_MULTICAST,
            .mtu = 1500,
            .hardware_address = {2, 0, 10, 0, 0, static_cast<uint8_t>(machine)},
            .v4 = {ip::Address::of_machine(machine), 24},
            .v6 = {ip::Address::of_machine(machine, ip::Version::k6), 64}}}};
}

int64_t describe_interface(uint32_t machine, uint32_t request, ifreq& about) {
  const std::array interfaces = interfaces_of(machine);
  const std::string_view name(about.ifr_name, ::strnlen(about.ifr_name, IFNAMSIZ));
  const auto* found = request == SIOCGIFNAME ? std::ranges::find(interfaces, about.ifr_ifindex, &Interface::index)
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
    case SIOCGIFBRDADDR: give(found->is_loopback() ? ip::Address::any(ip::Version::k4) : ip::kSubnetBroadcast); break;
    case SIOCGIFHWADDR:
      about.ifr_hwaddr = {found->type, {}};
      std::ranges::copy(found->hardware_address, about.ifr_hwaddr.sa_data);
      break;
    default: return -EOPNOTSUPP;
  }
  return 0;
}

std::vector<ifreq> list_interfaces(uint32_t machine) {
  std::vector<ifreq> all;
  for (const Interface& interface : interfaces_of(machine)) {
    ifreq& about = all.emplace_back();
    std::memset(&about, 0, sizeof about);
    interface.name.copy(about.ifr_name, IFNAMSIZ);
    describe_interface(machine, SIOCGIFADDR, about);
  }
  return all;
}

}  // namespace mneme::sim::guest
