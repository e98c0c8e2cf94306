#include "sim/world/ip.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "core/base/check.h"

namespace mneme::sim::ip {

Address Address::unpack(ByteView packed) {
  CHECK(packed.size() == 4 || packed.size() == 16);
  Address address = any(Version::k4);
  std::ranges::copy_backward(packed, address.bytes.end());
  return address;
}

Address Address::loopback(Version version) {
  Address address = version == Version::k4 ? v4(127, 0, 0, 0) : Address();
  address.bytes.back() = 1;
  return address;
}

Address Address::of_machine(uint32_t machine, Version version) {
  Address address = version == Version::k4 ? v4(10, 0, 0, 0) : Address{{0xfd}};
  address.bytes.back() = static_cast<uint8_t>(machine);
  return address;
}

Version Address::version() const {
  constexpr Address kPrefix = v4(0, 0, 0, 0);
  return std::equal(bytes.begin(), bytes.end() - 4, kPrefix.bytes.begin()) ? Version::k4 : Version::k6;
}

bool Address::is_loopback() const {
  return version() == Version::k4 ? packed()[0] == 127 : *this == loopback(Version::k6);
}

bool Address::is_multicast() const { return version() == Version::k4 ? packed()[0] >> 4 == 0xe : bytes[0] == 0xff; }

bool Address::is_broadcast() const { return *this == kSubnetBroadcast || *this == v4(255, 255, 255, 255); }

uint32_t Address::machine() const { return *this == of_machine(bytes.back(), version()) ? bytes.back() : 0; }

std::string Address::text() const {
  if (version() == Version::k4) return fmt::format("{}", fmt::join(packed(), "."));
  if (machine() != 0) return fmt::format("fd00::{:x}", machine());
  std::array<int, 8> groups{};
  for (size_t i = 0; i < groups.size(); ++i) groups[i] = bytes[2 * i] << 8 | bytes[2 * i + 1];
  return fmt::format("{:x}", fmt::join(groups, ":"));
}

}  // namespace mneme::sim::ip
