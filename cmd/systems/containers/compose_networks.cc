// Reads the networks of a Compose file: which services reach each other, their IPv4 addresses, and further names.
//
// A network with a subnet gives an address to each of its members. The other networks together use 10.0.0.n.
#include <arpa/inet.h>
#include <fmt/format.h>

#include <algorithm>

#include "cmd/systems/containers/compose_reader.h"
#include "core/base/text.h"

namespace mneme::cmd {

namespace {

namespace ip = sim::ip;

// Parses "172.20.0.0/16", or an address without a prefix.
std::optional<ip::Assigned> parse_subnet(const std::string& text) {
  constexpr uint8_t kUsualPrefix = 24, kLongestPrefix = 30;
  const size_t slash = text.find('/');
  std::array<uint8_t, 4> bytes{};
  const uint8_t prefix =
      slash == std::string::npos ? kUsualPrefix : whole_number<uint8_t>(text.substr(slash + 1)).value_or(UINT8_MAX);
  if (::inet_pton(AF_INET, text.substr(0, slash).c_str(), bytes.data()) != 1 || prefix > kLongestPrefix) return {};
  const ip::Address address = ip::Address::unpack(bytes);
  if (address.is_any() || address.is_loopback() || address.is_multicast()) return {};
  return ip::Assigned{address, prefix};
}

const Yaml* find_below(const Yaml& top, std::initializer_list<std::string_view> keys) {
  const Yaml* node = &top;
  for (const std::string_view key : keys) node = node ? node->find(key) : nullptr;
  return node;
}

class NetworksReader {
 public:
  NetworksReader(ComposeReader& reader, const Yaml& top) : reader_(reader), top_(top) {}

  void add_machine(const Yaml& service) {
    const auto& own = networks_.emplace_back(networks_of(reader_, top_, service));
    const auto machine = static_cast<uint32_t>(networks_.size());
    for (uint32_t other = 1; other < machine; ++other)
      if (std::ranges::none_of(networks_[other - 1], [&](const auto& network) { return own.contains(network.first); }))
        layout_.apart.emplace(other, machine);
    constexpr size_t kMaxAddresses = 32;  // Per machine.
    for (size_t nth = 0; const auto& [name, key] : own)
      if (++nth <= kMaxAddresses) join(machine, key, find_below(service, {"networks", key, "ipv4_address"}));
  }

  ip::Layout finish() && {
    constexpr uint32_t kMaxMachines = 64;  // Includes the clients' machines.
    constexpr ip::Assigned kSpareSubnet{ip::Address::v4(198, 18, 0, 0), 24};
    for (const auto& [machine, subnet] : waiting_) assign_next(machine, subnet);
    for (uint32_t machine = 1; machine <= kMaxMachines; ++machine)
      if (!layout_.given.contains(machine) && taken_.contains(ip::Address::of_machine(machine)))
        assign_next(machine, kSpareSubnet);
    return std::move(layout_);
  }

 private:
  std::optional<ip::Assigned> subnet_of(const std::string& network) {
    if (const Yaml* pools = find_below(top_, {"networks", network, "ipam", "config"}))
      for (const Yaml& pool : pools->items)
        if (const auto subnet = parse_subnet(reader_.text(pool, "subnet").value_or(""))) return subnet;
    return {};
  }

  // `fixed`: the key ipv4_address; may be null.
  void join(uint32_t machine, const std::string& network, const Yaml* fixed) {
    const std::optional<ip::Assigned> subnet = subnet_of(network);
    if (subnet && networks_.back().size() > 1)
      reader_.remarks.insert(
          "kinder than Docker: a service on several networks is reached under each of its addresses");
    if (fixed) {
      const std::optional<ip::Assigned> wanted = parse_subnet(reader_.text(*fixed).value_or(""));
      if (wanted && assign(machine, {wanted->address, subnet.value_or(*wanted).prefix})) return;
      reader_.ignore(*fixed);
    }
    if (subnet) waiting_.emplace_back(machine, *subnet);
  }

  bool assign(uint32_t machine, const ip::Assigned& address) {
    if (!taken_.insert(address.address).second) return false;
    layout_.given.emplace(machine, address);
    return true;
  }

  // The first address of a subnet is that of its gateway.
  void assign_next(uint32_t machine, const ip::Assigned& subnet) {
    ip::Assigned next{subnet.masked(subnet.address), subnet.prefix};
    uint8_t& host = next.address.bytes.back();
    for (host += 2; host < subnet.broadcast().bytes.back() && !assign(machine, next);) ++host;
  }

  ComposeReader& reader_;
  const Yaml& top_;
  std::vector<std::map<std::string, std::string>> networks_;  // Indexed by machine number minus 1.
  std::vector<std::pair<uint32_t, ip::Assigned>> waiting_;    // machines that need any address of a subnet
  std::set<ip::Address> taken_;
  ip::Layout layout_;
};

// Returns the line for /etc/hosts. `node`: the entry of extra_hosts.
Result<std::string> line_of_host(ComposeReader& reader, const Yaml& node, const std::string& name,
                                 std::string address) {
  if (address.starts_with('[') && address.ends_with(']')) address = address.substr(1, address.size() - 2);
  if (address == "host-gateway") {
    address = "172.17.0.1";  // Docker's usual gateway address.
    reader.remarks.insert(reader.place_of(node) + "nothing answers at host-gateway in the simulation");
  }
  in6_addr bytes{};
  if (!is_host_name(name) || address.contains('\0') ||
      ::inet_pton(address.contains(':') ? AF_INET6 : AF_INET, address.c_str(), &bytes) != 1)
    return reader.wrong(node, "each entry of extra_hosts must be NAME=ADDRESS, such as db.example.com=10.0.0.1");
  return fmt::format("{} {}\n", address, name);
}

}  // namespace

bool is_host_name(std::string_view name) {
  constexpr size_t kMaxBytes = 63;
  const auto is_plain = [](char c) { return is_digit(c) || (to_lower(c) >= 'a' && to_lower(c) <= 'z'); };
  return !name.empty() && name.size() <= kMaxBytes && is_plain(name[0]) &&
         std::ranges::all_of(name, [&](char c) { return is_plain(c) || c == '-' || c == '_' || c == '.'; });
}

Result<std::string> read_extra_hosts(ComposeReader& reader, const Yaml& service) {
  const Yaml* hosts = service.find("extra_hosts");
  std::string lines;
  if (hosts && hosts->kind == Yaml::Kind::kMap) {
    for (const Yaml& host : hosts->items)
      for (const std::string& address : TRY(reader.texts(*hosts, host.key)))
        lines += TRY(line_of_host(reader, host, host.key, address));
    return lines;
  }
  for (const std::string& entry : TRY(reader.texts(service, "extra_hosts"))) {
    const size_t sign = entry.find_first_of("=:");
    lines += TRY(line_of_host(reader, *hosts, entry.substr(0, sign), sign == entry.npos ? "" : entry.substr(sign + 1)));
  }
  return lines;
}

std::string name_of_network(ComposeReader& reader, const Yaml& top, const std::string& key) {
  const Yaml* name = find_below(top, {"networks", key, "name"});
  return name ? reader.text(*name).value_or(key) : key;
}

std::map<std::string, std::string> networks_of(ComposeReader& reader, const Yaml& top, const Yaml& service) {
  std::vector<std::string> keys = reader.texts(service, "networks").value_or(std::vector<std::string>());
  if (keys.empty()) keys = {"default"};
  std::map<std::string, std::string> networks;
  for (const std::string& key : keys) networks.emplace(name_of_network(reader, top, key), key);
  return networks;
}

sim::ip::Layout read_networks(ComposeReader& reader, const Yaml& top, const std::vector<const Yaml*>& services) {
  NetworksReader networks(reader, top);
  for (const Yaml* service : services) networks.add_machine(*service);
  return std::move(networks).finish();
}

}  // namespace mneme::cmd
