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

namespace {

Address with_host_bits(const Address& address, size_t prefix, bool are_set) {
  Bytes bytes(address.packed().begin(), address.packed().end());
  for (size_t bit = prefix; bit < 8 * bytes.size(); ++bit) {
    const unsigned mask = 0x80U >> bit % 8;
    bytes[bit / 8] = static_cast<uint8_t>(are_set ? bytes[bit / 8] | mask : bytes[bit / 8] & ~mask);
  }
  return Address::unpack(bytes);
}

}  // namespace

Address Assigned::masked(const Address& other) const { return with_host_bits(other, prefix, false); }

Address Assigned::broadcast() const { return with_host_bits(address, prefix, true); }

std::vector<Assigned> Layout::addresses_of(uint32_t machine, Version version) const {
  std::vector<Assigned> all;
  for (auto [one, end] = given.equal_range(machine); one != end; ++one)
    if (one->second.address.version() == version) all.push_back(one->second);
  if (all.empty())
    all.push_back({Address::of_machine(machine, version), static_cast<uint8_t>(version == Version::k4 ? 24 : 64)});
  return all;
}

Address Layout::address_toward(uint32_t machine, const Address& other) const {
  const std::vector<Assigned> all = addresses_of(machine, other.version());
  const auto near = std::ranges::find_if(all, [&](const Assigned& one) { return one.covers(other); });
  return (near != all.end() ? *near : all.front()).address;
}

Address Layout::address_for(uint32_t machine, uint32_t viewer) const {
  for (const Assigned& own : addresses_of(viewer, Version::k4))
    if (const Address address = address_toward(machine, own.address); own.covers(address)) return address;
  return addresses_of(machine, Version::k4).front().address;
}

uint32_t Layout::machine_at(const Address& address) const {
  for (const auto& [machine, assigned] : given)
    if (assigned.address == address) return machine;
  return addresses_of(address.machine(), address.version()).front().address == address ? address.machine() : 0;
}

}  // namespace mneme::sim::ip
