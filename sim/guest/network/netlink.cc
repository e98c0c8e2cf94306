#include "sim/guest/network/netlink.h"

#include <linux/rtnetlink.h>

#include "sim/guest/network/interfaces.h"

namespace mneme::sim::guest {

namespace {

void add_attribute(Bytes& record, uint16_t type, ByteView value) {
  append_record(record, packed(rtattr{static_cast<uint16_t>(RTA_LENGTH(value.size())), type}), value, RTA_ALIGNTO);
}

void add_name(Bytes& record, uint16_t type, const Interface& interface) {
  add_attribute(record, type, as_bytes(interface.name + '\0'));
}

Bytes link_record(const Interface& interface) {
  constexpr uint8_t kUnknown = 0, kUp = 6;  // operational states of RFC 2863
  Bytes record = packed(ifinfomsg{AF_UNSPEC, 0, interface.type, interface.index, interface.flags, 0});
  add_name(record, IFLA_IFNAME, interface);
  add_attribute(record, IFLA_MTU, packed(interface.mtu));
  add_attribute(record, IFLA_TXQLEN, packed(kInterfaceQueue));
  add_attribute(record, IFLA_OPERSTATE, packed(interface.is_loopback() ? kUnknown : kUp));
  add_attribute(record, IFLA_ADDRESS, interface.hardware_address);
  add_attribute(record, IFLA_BROADCAST, Bytes(interface.hardware_address.size(), interface.is_loopback() ? 0 : 0xff));
  add_attribute(record, IFLA_STATS, packed(rtnl_link_stats{}));
  return record;
}

Bytes address_record(const Interface& interface, uint8_t family) {
  const auto& [address, prefix] = family == AF_INET ? interface.v4 : *interface.v6;
  const uint8_t scope = interface.is_loopback() ? RT_SCOPE_HOST : RT_SCOPE_UNIVERSE;
  Bytes record = packed(ifaddrmsg{family, prefix, IFA_F_PERMANENT, scope, static_cast<uint32_t>(interface.index)});
  add_attribute(record, IFA_ADDRESS, address.packed());
  if (family != AF_INET) return record;
  add_attribute(record, IFA_LOCAL, address.packed());
  if (!interface.is_loopback()) add_attribute(record, IFA_BROADCAST, interface.v4.broadcast().packed());
  add_name(record, IFA_LABEL, interface);
  return record;
}

Bytes route_record(const Interface& interface, uint8_t family, bool is_default) {
  const ip::Assigned& own = family == AF_INET ? interface.v4 : *interface.v6;
  const uint8_t prefix = is_default ? 0 : own.prefix;
  Bytes record = packed(rtmsg{family, prefix, 0, 0, RT_TABLE_MAIN, RTPROT_KERNEL, RT_SCOPE_LINK, RTN_UNICAST, 0});
  if (!is_default) add_attribute(record, RTA_DST, own.masked(own.address).packed());
  add_attribute(record, RTA_PREFSRC, own.address.packed());
  add_attribute(record, RTA_OIF, packed(interface.index));
  return record;
}

// The tables other than links, addresses and routes are empty.
std::vector<Bytes> dump_table(const Interfaces& interfaces, uint16_t request, uint8_t wanted_family) {
  std::vector<Bytes> records;
  if (request == RTM_GETLINK) std::ranges::transform(interfaces, std::back_inserter(records), link_record);
  for (const uint8_t family : {uint8_t{AF_INET}, uint8_t{AF_INET6}}) {
    if (wanted_family == (family == AF_INET ? AF_INET6 : AF_INET)) continue;
    for (const Interface& one : interfaces) {
      if (family == AF_INET6 && !one.v6) continue;
      if (request == RTM_GETADDR) records.push_back(address_record(one, family));
      if (request == RTM_GETROUTE && one.index == kEthernetIndex) records.push_back(route_record(one, family, true));
      if (request == RTM_GETROUTE && !one.is_loopback()) records.push_back(route_record(one, family, false));
    }
  }
  return records;
}

// Returns the record of the link that a request names by its index or by IFLA_IFNAME, or no bytes if there is none.
Bytes find_link(const Interfaces& interfaces, ByteView request) {
  for (const Interface& interface : interfaces) {
    Bytes name;
    add_name(name, IFLA_IFNAME, interface);
    if (unpacked<ifinfomsg>(request).ifi_index == interface.index || as_text(request).contains(as_text(name)))
      return link_record(interface);
  }
  return {};
}

}  // namespace

int64_t NetlinkSocket::bind(ByteView address) {
  const auto wanted = unpacked<sockaddr_nl>(address);
  if (address.size() < sizeof wanted || wanted.nl_family != AF_NETLINK) return -EINVAL;
  if (wanted.nl_pid != 0) port_ = wanted.nl_pid;
  return 0;
}

Bytes NetlinkSocket::name() const { return packed(sockaddr_nl{AF_NETLINK, 0, port_, 0}); }
Bytes NetlinkSocket::peer_name() const { return packed(sockaddr_nl{AF_NETLINK, 0, 0, 0}); }

int64_t NetlinkSocket::send(const SocketMessage& message, size_t, int) {
  if (std::ssize(message.data) > options_.value(SOL_SOCKET, SO_SNDBUF)) return -EMSGSIZE;
  for (ByteView rest = message.data;;) {
    const size_t size = unpacked<nlmsghdr>(rest).nlmsg_len;
    if (size < sizeof(nlmsghdr) || size > rest.size()) break;
    answer(rest.first(size));
    rest = rest.subspan(std::min<size_t>(NLMSG_ALIGN(size), rest.size()));
  }
  changed(kReadable);
  return std::ssize(message.data);
}

void NetlinkSocket::answer(ByteView request) {
  const auto header = unpacked<nlmsghdr>(request);
  const ByteView body = request.subspan(sizeof header);
  auto reply = [&](int type, uint16_t flags, const std::vector<Bytes>& records) {
    Bytes datagram;
    for (const Bytes& record : records) {
      const auto size = static_cast<uint32_t>(sizeof header + record.size());
      append_record(datagram, packed(nlmsghdr{size, static_cast<uint16_t>(type), flags, header.nlmsg_seq, port_}),
                    record, NLMSG_ALIGNTO);
    }
    if (!datagram.empty()) replies_.push({datagram, peer_name(), {}}, options_.value(SOL_SOCKET, SO_RCVBUF));
  };
  auto acknowledge = [&](int error) { reply(NLMSG_ERROR, 0, {packed(nlmsgerr{-error, header})}); };

  // Each table has four types of message in a row: new, delete, get and set.
  constexpr int kGet = RTM_GETLINK - RTM_NEWLINK;
  if (!(header.nlmsg_flags & NLM_F_REQUEST) || header.nlmsg_type < RTM_BASE) return;
  if (header.nlmsg_type % 4 != kGet) return acknowledge(EPERM);
  if (header.nlmsg_flags & NLM_F_DUMP) {
    reply(header.nlmsg_type - kGet, NLM_F_MULTI, dump_table(interfaces_, header.nlmsg_type, unpacked<uint8_t>(body)));
    return reply(NLMSG_DONE, NLM_F_MULTI, {packed(0)});
  }
  if (header.nlmsg_type != RTM_GETLINK) return acknowledge(EOPNOTSUPP);
  const Bytes link = find_link(interfaces_, body);
  if (link.empty()) return acknowledge(ENODEV);
  reply(RTM_NEWLINK, 0, {link});
  if (header.nlmsg_flags & NLM_F_ACK) acknowledge(0);
}

int64_t NetlinkSocket::receive(SocketMessage& message, size_t room, int flags) {
  const int64_t size = replies_.pop(message, room, flags);
  if (size >= 0) changed();
  return size;
}

}  // namespace mneme::sim::guest
