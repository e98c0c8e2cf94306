#include "sim/guest/network/udp.h"

#include <netinet/udp.h>

#include "sim/guest/network/interfaces.h"
#include "sim/world/datagrams.h"
#include "sim/world/network.h"

namespace mneme::sim::guest {

namespace {

constexpr size_t kMaxGroups = 20;  // per socket; net.ipv4.igmp_max_memberships

bool is_v4(const ip::Flow& flow) { return flow.to.address.version() == ip::Version::k4; }
bool is_to_many(const ip::Flow& flow) { return flow.to.address.is_multicast() || flow.to.address.is_broadcast(); }
size_t max_datagram_bytes(const ip::Flow& flow) { return is_v4(flow) ? 65'507 : 65'527; }

void append_control(Bytes& control, OptionName kind, const Bytes& body) {
  const cmsghdr header{CMSG_LEN(body.size()), kind.level, kind.name};
  append_record(control, packed(header), body, alignof(cmsghdr));
}

// The source address that IP_PKTINFO or IPV6_PKTINFO asks for, or a wildcard.
ip::Address source_in(ByteView control) {
  while (control.size() >= sizeof(cmsghdr)) {
    const auto header = unpacked<cmsghdr>(control);
    const OptionName kind{header.cmsg_level, header.cmsg_type};
    const ByteView body = control.subspan(sizeof header);
    if (kind == OptionName{SOL_IP, IP_PKTINFO})
      return ip::Address::unpack(packed(unpacked<in_pktinfo>(body).ipi_spec_dst));
    if (kind == OptionName{SOL_IPV6, IPV6_PKTINFO}) return ip::Address::unpack(packed(unpacked<in6_addr>(body)));
    control = control.subspan(std::clamp<size_t>(CMSG_ALIGN(header.cmsg_len), sizeof header, control.size()));
  }
  return {};
}

}  // namespace

std::vector<IpSocket*> Udp::candidates_for(const ip::Flow& flow) const {
  std::vector<IpSocket*> candidates;
  for (auto [holder, last] = ports_.holders.equal_range(flow.to.port); holder != last; ++holder)
    if (static_cast<const UdpSocket*>(holder->second)->wants(flow)) candidates.push_back(holder->second);
  return candidates;
}

bool Udp::deliver(const ip::Flow& flow, ByteView datagram) {
  std::vector<IpSocket*> receivers = candidates_for(flow);
  if (receivers.size() > 1 && !is_to_many(flow)) receivers = {IpSocket::select(receivers, flow)};
  for (IpSocket* receiver : receivers) static_cast<UdpSocket*>(receiver)->enqueue(flow, datagram);
  return !receivers.empty();
}

void Udp::bounce(const ip::Flow& flow) {
  const ip::Flow back{flow.to, flow.from};
  auto* sender = static_cast<UdpSocket*>(IpSocket::select(candidates_for(back), back));
  if (!sender) return;
  const SocketOptions& options = sender->options();
  const bool wants_errors = is_v4(flow) ? options.is_on(SOL_IP, IP_RECVERR) : options.is_on(SOL_IPV6, IPV6_RECVERR);
  if (!sender->is_connected_ && !wants_errors) return;
  sender->error_ = ECONNREFUSED;
  sender->changed(POLLERR);
}

// --- Connecting

OrErrno<ip::Flow> UdpSocket::route_to(ByteView address) const {
  if (address.empty() && !is_connected_) return std::unexpected(-EDESTADDRREQ);
  const int family = unpacked<sa_family_t>(address) == AF_INET ? AF_INET : kind().family;
  if (family == AF_INET && is_v6_only()) return std::unexpected(-ENETUNREACH);
  const OrErrno<ip::Endpoint> to = address.empty() ? peer_ : parse(family, address);
  if (!to) return std::unexpected(to.error());
  if (to->address.is_broadcast() && !options_.is_on(SOL_SOCKET, SO_BROADCAST)) return std::unexpected(-EACCES);
  return route(*to);
}

int64_t UdpSocket::connect(ByteView address) {
  if (address.size() < sizeof(sa_family_t)) return -EINVAL;
  if (unpacked<sa_family_t>(address) == AF_UNSPEC) {
    is_connected_ = false;
    peer_ = {};
    local_ = bound_;
    if (bound_.port == 0) release_port();
    return 0;
  }
  if (!ensure_port()) return -EAGAIN;
  if (unpacked<sa_family_t>(address) == AF_INET && is_v6_only()) return -EAFNOSUPPORT;
  const OrErrno<ip::Flow> flow = route_to(address);
  if (!flow) return flow.error();
  is_connected_ = true;
  if (local_.address.is_any()) local_ = flow->from;
  peer_ = flow->to;
  return 0;
}

int64_t UdpSocket::shutdown(int how) {
  shut(how);
  changed(kAllEvents);
  return is_connected_ ? 0 : -ENOTCONN;
}

// --- Sending

int64_t UdpSocket::send(const SocketMessage& message, size_t, int flags) {
  if (!ensure_port()) return -EAGAIN;
  if (kind().family == AF_INET && message.data.size() > UINT16_MAX) return -EMSGSIZE;
  if (flags & MSG_OOB) return -EOPNOTSUPP;
  OrErrno<ip::Flow> flow = pending_flow_ ? *pending_flow_ : route_to(message.address);
  if (!flow) return flow.error();
  if (flow->to.port == 0 && !message.address.empty()) return -EINVAL;
  if (const ip::Address source = source_in(message.control); !source.is_any()) {
    if (machine_at(source) != machine_.actor() || source.version() != flow->to.address.version()) return -EINVAL;
    flow->from.address = source;
  }
  if (pending_.size() + message.data.size() > max_datagram_bytes(*flow)) {
    pending_flow_.reset();
    pending_.clear();
    return -EMSGSIZE;
  }
  if (error_ != 0) return take_error();
  if (output_is_shut_) return -EPIPE;
  pending_flow_ = *flow;
  pending_.insert(pending_.end(), message.data.begin(), message.data.end());
  if (!(flags & MSG_MORE) && !options_.is_on(SOL_UDP, UDP_CORK)) transmit();
  return std::ssize(message.data);
}

void UdpSocket::transmit() {
  const ip::Flow flow = *std::exchange(pending_flow_, {});
  const Bytes data = std::exchange(pending_, {});
  const uint32_t own = machine_.actor(), receiver = machine_at(flow.to.address);
  Datagrams& datagrams = machine_.world().network().datagrams();
  if (is_to_many(flow)) {
    for (uint32_t other = 1; other <= machine_.world().machine_count(); ++other)
      if (other != own && layout().connects(own, other)) datagrams.send(own, other, flow, data);
    const bool loops =
        is_v4(flow) ? options_.is_on(SOL_IP, IP_MULTICAST_LOOP) : options_.is_on(SOL_IPV6, IPV6_MULTICAST_LOOP);
    if (loops || flow.to.address.is_broadcast()) udp_.deliver(flow, data);
  } else if (receiver == own) {
    if (!udp_.deliver(flow, data)) udp_.bounce(flow);
  } else if (receiver != 0) {
    datagrams.send(own, receiver, flow, data);
  }
  changed(kWritable | POLLWRBAND);
}

// --- Receiving

bool UdpSocket::wants(const ip::Flow& flow) const {
  if (flow.to.address.is_multicast() && !groups_.contains(flow.to.address)) return false;
  if (is_connected_ && (peer_.address != flow.from.address || (peer_.port != 0 && peer_.port != flow.from.port)))
    return false;
  return covers(flow.to.address);
}

void UdpSocket::enqueue(const ip::Flow& flow, ByteView datagram) {
  received_.push(
      {{datagram.begin(), datagram.end()}, socket_address(kind().family, flow.from), packet_information(flow)},
      options_.value(SOL_SOCKET, SO_RCVBUF));
  changed(kReadable | POLLPRI | POLLRDBAND);
}

Bytes UdpSocket::packet_information(const ip::Flow& flow) const {
  const ip::Address& to = flow.to.address;
  const int interface = to.is_loopback() ? kLoopbackIndex : kEthernetIndex;
  Bytes control;
  if (options_.is_on(SOL_IPV6, IPV6_RECVPKTINFO))
    append_control(control, {SOL_IPV6, IPV6_PKTINFO},
                   packed(in6_pktinfo{unpacked<in6_addr>(to.bytes), static_cast<unsigned>(interface)}));
  if (is_v4(flow) && options_.is_on(SOL_IP, IP_PKTINFO)) {
    const ip::Address own = is_to_many(flow) ? layout().address_toward(machine_.actor(), flow.from.address) : to;
    append_control(control, {SOL_IP, IP_PKTINFO},
                   packed(in_pktinfo{interface, unpacked<in_addr>(own.packed()), unpacked<in_addr>(to.packed())}));
  }
  return control;
}

int64_t UdpSocket::receive(SocketMessage& message, size_t room, int flags) {
  if (error_ != 0) return take_error();
  const int64_t size = received_.pop(message, room, flags);
  if (size >= 0) changed();
  return size;
}

// --- Options

int64_t UdpSocket::set_option(OptionName option, ByteView value) {
  if (const int64_t error = IpSocket::set_option(option, value)) return error;
  const auto [level, name] = option;
  if (level == SOL_IP && (name == IP_ADD_MEMBERSHIP || name == IP_DROP_MEMBERSHIP))
    return change_membership(name == IP_ADD_MEMBERSHIP, ip::Address::unpack(packed(unpacked<in_addr>(value))));
  if (level == SOL_IPV6 && (name == IPV6_JOIN_GROUP || name == IPV6_LEAVE_GROUP))
    return change_membership(name == IPV6_JOIN_GROUP, ip::Address::unpack(packed(unpacked<in6_addr>(value))));
  if ((level == SOL_IP || level == SOL_IPV6) && (name == MCAST_JOIN_GROUP || name == MCAST_LEAVE_GROUP)) {
    const auto group = parse(level == SOL_IP ? AF_INET : AF_INET6, packed(unpacked<group_req>(value).gr_group));
    return group ? change_membership(name == MCAST_JOIN_GROUP, group->address) : -EINVAL;
  }
  if (option == OptionName{SOL_UDP, UDP_CORK} && pending_flow_ && !options_.is_on(SOL_UDP, UDP_CORK)) transmit();
  return 0;
}

int64_t UdpSocket::change_membership(bool joins, const ip::Address& group) {
  if (!joins) return groups_.extract(group) ? 0 : -EADDRNOTAVAIL;
  if (!group.is_multicast()) return -EINVAL;
  if (groups_.size() == kMaxGroups) return -ENOBUFS;
  groups_.insert(group);
  return 0;
}

}  // namespace mneme::sim::guest
