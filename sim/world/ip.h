// IP addresses in the simulated network, for processes that bring their own sockets (sim/guest/network).
//
// Machine n has the addresses 10.0.0.n and fd00::n, unless a Layout gives it others. Programs that use env::Network
// know only names and ports; to a Stack, their connections come from and lead to the IPv4 addresses of the machines.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "core/base/bytes.h"

namespace mneme::sim {
class MachineStream;
}

namespace mneme::sim::ip {

enum class Version : uint8_t { k4, k6 };

struct Address {
  std::array<uint8_t, 16> bytes{};  // IPv6; the IPv4 address a.b.c.d is ::ffff:a.b.c.d

  static constexpr Address v4(uint8_t a, uint8_t b, uint8_t c, uint8_t d) {
    return {{0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff, a, b, c, d}};
  }
  // `packed` has 4 or 16 bytes in network order.
  static Address unpack(ByteView packed);
  static Address any(Version version) { return version == Version::k4 ? v4(0, 0, 0, 0) : Address(); }
  static Address loopback(Version version);
  static Address of_machine(uint32_t machine, Version version = Version::k4);

  Version version() const;
  ByteView packed() const { return ByteView(bytes).last(version() == Version::k4 ? 4 : 16); }
  bool is_any() const { return *this == any(version()); }
  bool is_loopback() const;
  bool is_multicast() const;
  bool is_broadcast() const;
  // The inverse of of_machine(); 0 for other addresses. The world need not have that machine.
  uint32_t machine() const;
  std::string text() const;

  auto operator<=>(const Address&) const = default;
};

inline constexpr Address kSubnetBroadcast = Address::v4(10, 0, 0, 255);

// An address of an interface.
struct Assigned {
  Address address;
  uint8_t prefix;  // bits of the network

  // `other` without the bits after the prefix.
  Address masked(const Address& other) const;
  bool covers(const Address& other) const {
    return other.version() == address.version() && masked(other) == masked(address);
  }
  Address broadcast() const;
};

// Which addresses the machines have, and which machines reach each other. An empty layout gives those of
// Address::of_machine() on one network.
struct Layout {
  // Returns at least one address.
  std::vector<Assigned> addresses_of(uint32_t machine, Version version) const;
  // The machine's address on the network of `other`, or else its first.
  Address address_toward(uint32_t machine, const Address& other) const;
  // The IPv4 address under which `viewer` knows the machine.
  Address address_for(uint32_t machine, uint32_t viewer) const;
  // Returns the machine that has this address, or 0. The world need not have that machine.
  uint32_t machine_at(const Address& address) const;
  bool connects(uint32_t a, uint32_t b) const { return !apart.contains(std::minmax(a, b)); }

  std::multimap<uint32_t, Assigned> given;        // Keyed by machine.
  std::set<std::pair<uint32_t, uint32_t>> apart;  // machines without a common network, the lower first
};

struct Endpoint {
  Address address;
  uint16_t port = 0;

  auto operator<=>(const Endpoint&) const = default;
};

// From the client of a connection to its server, or from the sender of a datagram to its receiver.
struct Flow {
  Endpoint from;
  Endpoint to;
};

enum class Admission : uint8_t { kRefused, kBacklogFull, kAdmitted };

// The sockets of one process; see Network::plug(). Events call these methods, so none may suspend.
class Stack {
 public:
  virtual ~Stack() = default;

  // A request to connect has arrived. accept() follows kAdmitted at once.
  virtual Admission admit(const Flow& flow) = 0;
  virtual void accept(const Flow& flow, std::unique_ptr<MachineStream> stream) = 0;
  // A datagram has arrived. Returns false if no socket has its address.
  virtual bool deliver(const Flow& flow, ByteView datagram) = 0;
  // A datagram of this process has found no socket (ICMP "port unreachable").
  virtual void bounce(const Flow& flow) = 0;
  virtual size_t listeners() const = 0;
};

}  // namespace mneme::sim::ip
