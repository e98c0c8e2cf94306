#include "core/cluster/address.h"

#include <algorithm>

namespace mneme::node {

namespace {

constexpr std::string_view kMappedV4 = "::ffff:";

std::string_view host_of(const env::Address& address) {
  std::string_view host = address.host;
  if (host.starts_with(kMappedV4)) host.remove_prefix(kMappedV4.size());
  return host;
}

bool consists_of(std::string_view text, std::string_view characters) {
  return !text.empty() && text.find_first_not_of(characters) == std::string_view::npos;
}

}  // namespace

bool is_unspecified(const env::Address& address) { return consists_of(host_of(address), "0.:x"); }

bool is_loopback(const env::Address& address) {
  const std::string_view host = host_of(address);
  return host == "localhost" || (host.starts_with("127.") && consists_of(host, "0123456789.")) ||
         (host.ends_with(":1") && consists_of(host.substr(0, host.size() - 1), "0:"));
}

std::string configured_address(const Config& config, NodeId self) {
  if (!config.advertise.host.empty()) return env::to_string(config.advertise);
  for (const Member& member : config.cluster)
    if (member.id == self) return env::to_string(member.address);
  if (is_unspecified(config.listen)) return env::to_string({"127.0.0.1", config.listen.port});
  return env::to_string(config.listen);
}

std::vector<env::Address> other_addresses(const Config& config, NodeId self) {
  std::vector<env::Address> addresses = config.join;
  for (const Member& member : config.cluster)
    if (member.id != self) addresses.push_back(member.address);
  for (const env::Address& founder : config.founders)
    if (founder != config.advertise) addresses.push_back(founder);
  return addresses;
}

std::string wanted_address(const Config& config, const shard::Node& own, bool alone) {
  const auto known = env::parse_address(own.peer_address);
  const bool is_usable = known && !is_unspecified(*known);
  const bool is_listed = std::ranges::any_of(config.cluster, [&](const Member& member) {
    return member.id == own.id && member.address.port == config.listen.port;
  });
  const bool may_change =
      !config.advertise.host.empty() || is_listed || !is_usable || (alone && !is_unspecified(config.listen));
  return may_change ? configured_address(config, own.id) : own.peer_address;
}

}  // namespace mneme::node
