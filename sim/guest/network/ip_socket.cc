#include "sim/guest/network/ip_socket.h"

#include "sim/world/network.h"

namespace mneme::sim::guest {

namespace {

// Linux's ip_local_port_range.
constexpr uint64_t kFirstEphemeralPort = 32'768;
constexpr uint64_t kEphemeralPorts = 28'232;
// Each start of a machine begins at another port, because peers may still have connections of the last one.
constexpr uint64_t kPortsBetweenStarts = 7919;

}  // namespace

Bytes socket_address(int family, const ip::Endpoint& endpoint) {
  if (family == AF_INET)
    return packed(sockaddr_in{AF_INET, htons(endpoint.port), unpacked<in_addr>(endpoint.address.packed()), {}});
  return packed(sockaddr_in6{AF_INET6, htons(endpoint.port), 0, unpacked<in6_addr>(endpoint.address.bytes), 0});
}

IpSocket::IpSocket(SocketKind kind, Machine& machine, Ports& ports)
    : Socket(kind), machine_(machine), local_{ip::Address::any(version())}, bound_(local_), ports_(ports) {}

// --- Addresses

OrErrno<ip::Endpoint> IpSocket::parse(int family, ByteView address) {
  if (address.size() < (family == AF_INET ? sizeof(sockaddr_in) : offsetof(sockaddr_in6, sin6_scope_id)))
    return std::unexpected(-EINVAL);
  const auto v4 = unpacked<sockaddr_in>(address);
  const bool is_unset = family == AF_INET && v4.sin_family == AF_UNSPEC && v4.sin_addr.s_addr == INADDR_ANY;
  if (v4.sin_family != family && !is_unset) return std::unexpected(-EAFNOSUPPORT);
  const Bytes host = family == AF_INET ? packed(v4.sin_addr) : packed(unpacked<sockaddr_in6>(address).sin6_addr);
  return ip::Endpoint{ip::Address::unpack(host), ntohs(v4.sin_port)};
}

uint32_t IpSocket::machine_at(const ip::Address& address) const {
  if (address.is_loopback()) return machine_.actor();
  const uint32_t machine = layout().machine_at(address);
  return machine <= machine_.world().machine_count() && layout().connects(machine, machine_.actor()) ? machine : 0;
}

const ip::Layout& IpSocket::layout() const { return machine_.world().network().layout; }

bool IpSocket::covers(const ip::Address& address) const {
  if (!local_.address.is_any()) return local_.address == address;
  return local_.address.version() == address.version() || (address.version() == ip::Version::k4 && !is_v6_only());
}

OrErrno<ip::Flow> IpSocket::route(ip::Endpoint to) const {
  ip::Endpoint from = local_;
  const bool is_from_v4 = from.address.version() == ip::Version::k4;
  const bool has_source = machine_at(from.address) != 0;
  if (to.address == ip::Address::any(ip::Version::k4) && is_from_v4 && has_source)
    to.address = from.address;
  else if (to.address.is_any())
    to.address = ip::Address::loopback(is_from_v4 ? ip::Version::k4 : to.address.version());

  const ip::Version used = to.address.version();
  if (used == ip::Version::k4 && is_v6_only()) return std::unexpected(-ENETUNREACH);
  if (used == ip::Version::k6 && is_from_v4) return std::unexpected(-EAFNOSUPPORT);
  if (!has_source || from.address.version() != used)
    from.address =
        to.address.is_loopback() ? ip::Address::loopback(used) : layout().address_toward(machine_.actor(), to.address);
  if (from.address.is_loopback() && machine_at(to.address) != machine_.actor()) return std::unexpected(-EINVAL);
  return ip::Flow{from, to};
}

// The most specific socket wins. Among equal ones, SO_REUSEPORT spreads the flows; otherwise the newest gets all.
IpSocket* IpSocket::select(std::vector<IpSocket*> candidates, const ip::Flow& flow) {
  if (candidates.empty()) return nullptr;
  auto rank = [](const IpSocket* socket) {
    return std::tuple(!socket->local_.address.is_any(), socket->peer_.port != 0, socket->kind().family == AF_INET);
  };
  const auto best = rank(std::ranges::max(candidates, {}, rank));
  std::erase_if(candidates, [&](const IpSocket* socket) { return rank(socket) != best; });
  if (!candidates.back()->options_.is_on(SOL_SOCKET, SO_REUSEPORT)) return candidates.back();
  const uint64_t hash = candidates.back()->machine_.world().fate().draw(Choice::kMachine, flow.to.port, flow.from.port,
                                                                        xxh3(flow.from.address.bytes));
  return candidates[Fate::scale(hash, candidates.size())];
}

int64_t IpSocket::set_option(OptionName option, ByteView value) {
  if (option == OptionName{SOL_IPV6, IPV6_V6ONLY} && kind().family == AF_INET6 && has_port()) return -EINVAL;
  return Socket::set_option(option, value);
}

// --- Binding

bool IpSocket::may_bind(const ip::Address& address) const {
  return address.is_any() || address.is_multicast() || address.is_broadcast() ||
         machine_at(address) == machine_.actor() || options_.is_on(SOL_IP, IP_FREEBIND) ||
         options_.is_on(SOL_IPV6, IPV6_FREEBIND);
}

int64_t IpSocket::bind(ByteView address) {
  const OrErrno<ip::Endpoint> wanted = parse(kind().family, address);
  if (!wanted) return wanted.error();
  const bool is_v4 = wanted->address.version() == ip::Version::k4;
  if (kind().family == AF_INET6 && (has_port() || (is_v4 && is_v6_only()))) return -EINVAL;
  if (!may_bind(wanted->address)) return -EADDRNOTAVAIL;
  if (has_port()) return -EINVAL;
  local_.address = wanted->address;
  if (wanted->port == 0 ? !ensure_port() : is_taken(wanted->port)) {
    local_.address = bound_.address = ip::Address::any(version());
    return -EADDRINUSE;
  }
  if (wanted->port != 0) hold_port(wanted->port);
  bound_ = *wanted;
  peer_ = {};
  if (!is_v4 && !wanted->address.is_any()) options_.set({SOL_IPV6, IPV6_V6ONLY}, packed(1));
  return 0;
}

bool IpSocket::is_taken(uint16_t port) const {
  const auto [first, last] = ports_.holders.equal_range(port);
  return std::any_of(first, last, [this](const auto& holder) {
    const IpSocket& other = *holder.second;
    auto both_have = [&](int name) {
      return options_.is_on(SOL_SOCKET, name) && other.options_.is_on(SOL_SOCKET, name);
    };
    if (&other == this || both_have(SO_REUSEPORT) || (both_have(SO_REUSEADDR) && !other.is_listening())) return false;
    return covers(other.local_.address) || other.covers(local_.address);
  });
}

// Connections to different peers may share a port.
bool IpSocket::ensure_port() {
  auto is_in_the_way = [this](const auto& holder) {
    const IpSocket& other = *holder.second;
    return peer_.port == 0 || other.peer_.port == 0 || other.bound_.port != 0 || other.peer_ == peer_;
  };
  for (uint64_t tried = 0; tried < kEphemeralPorts && !has_port(); ++tried) {
    const uint64_t nth = machine_.boots() * kPortsBetweenStarts + ports_.ephemeral++;
    const auto port = static_cast<uint16_t>(kFirstEphemeralPort + nth % kEphemeralPorts);
    const auto [first, last] = ports_.holders.equal_range(port);
    if (std::none_of(first, last, is_in_the_way)) hold_port(port);
  }
  return has_port();
}

void IpSocket::hold_port(uint16_t port) {
  local_.port = port;
  holding_ = ports_.holders.emplace(port, this);
}

void IpSocket::release_port() {
  if (holding_) ports_.holders.erase(*holding_);
  holding_.reset();
}

}  // namespace mneme::sim::guest
