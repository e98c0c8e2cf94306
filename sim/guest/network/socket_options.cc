#include "sim/guest/network/socket_options.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <netinet/udp.h>
#include <sys/socket.h>

#include <array>
#include <cerrno>
#include <climits>

namespace mneme::sim::guest {

namespace {

constexpr int kMaxBufferBytes = 212'992;  // net.core.rmem_max and wmem_max, and the default other than for TCP
constexpr size_t kOptionTextBytes = 16;

struct OptionRule {
  enum Form : uint8_t {
    kNumber,      // From `min_value` to `max_value`. If `min_value` is -1, that value means `initial`.
    kFlag,        // 0 or 1
    kBuffer,      // The value is doubled, and is at least `min_value`.
    kLowWater,    // at least 1
    kTimeout,     // a timeval
    kLinger,      // a linger
    kText,        // the name of a device or an algorithm
    kReadOnly,    // cannot be set
    kPrivileged,  // needs a capability
    kAbsent,      // Refused as by a kernel without it, because a program that has set it relies on its effect.
  };

  OptionName option;
  Form form = kNumber;
  int initial = 0;
  int min_value = INT_MIN;
  int max_value = INT_MAX;
};

// All other options are numbers without a range, and initially 0.
constexpr OptionRule kOptionRules[] = {
    {{SOL_SOCKET, SO_REUSEADDR}, OptionRule::kFlag},
    {{SOL_SOCKET, SO_REUSEPORT}, OptionRule::kFlag},
    {{SOL_SOCKET, SO_KEEPALIVE}, OptionRule::kFlag},
    {{SOL_SOCKET, SO_BROADCAST}, OptionRule::kFlag},
    {{SOL_SOCKET, SO_OOBINLINE}, OptionRule::kFlag},
    {{SOL_SOCKET, SO_DONTROUTE}, OptionRule::kFlag},
    {{SOL_SOCKET, SO_SNDBUF}, OptionRule::kBuffer, 131'072, 4608},
    {{SOL_SOCKET, SO_RCVBUF}, OptionRule::kBuffer, 131'072, 2304},
    {{SOL_SOCKET, SO_RCVLOWAT}, OptionRule::kLowWater, 1},
    {{SOL_SOCKET, SO_SNDLOWAT}, OptionRule::kReadOnly, 1},
    {{SOL_SOCKET, SO_RCVTIMEO}, OptionRule::kTimeout},
    {{SOL_SOCKET, SO_SNDTIMEO}, OptionRule::kTimeout},
    {{SOL_SOCKET, SO_LINGER}, OptionRule::kLinger},
    {{SOL_SOCKET, SO_BINDTODEVICE}, OptionRule::kText},
    {{SOL_SOCKET, SO_TYPE}, OptionRule::kReadOnly},
    {{SOL_SOCKET, SO_DOMAIN}, OptionRule::kReadOnly},
    {{SOL_SOCKET, SO_PROTOCOL}, OptionRule::kReadOnly},
    {{SOL_SOCKET, SO_ERROR}, OptionRule::kReadOnly},
    {{SOL_SOCKET, SO_ACCEPTCONN}, OptionRule::kReadOnly},
    {{SOL_SOCKET, SO_SNDBUFFORCE}, OptionRule::kPrivileged},
    {{SOL_SOCKET, SO_RCVBUFFORCE}, OptionRule::kPrivileged},
    {{SOL_SOCKET, SO_MARK}, OptionRule::kPrivileged},
    {{SOL_SOCKET, SO_ZEROCOPY}, OptionRule::kAbsent},
    {{SOL_IP, IP_TTL}, OptionRule::kNumber, 64, -1, 255},
    {{SOL_IP, IP_MTU_DISCOVER}, OptionRule::kNumber, IP_PMTUDISC_WANT, 0, IP_PMTUDISC_OMIT},
    {{SOL_IP, IP_MTU}, OptionRule::kReadOnly, 1500},
    {{SOL_IP, IP_OPTIONS}, OptionRule::kText},
    {{SOL_IP, IP_PKTINFO}, OptionRule::kFlag},
    {{SOL_IP, IP_RECVERR}, OptionRule::kFlag},
    {{SOL_IP, IP_FREEBIND}, OptionRule::kFlag},
    {{SOL_IP, IP_MULTICAST_TTL}, OptionRule::kNumber, 1, -1, 255},
    {{SOL_IP, IP_MULTICAST_LOOP}, OptionRule::kFlag, 1},
    {{SOL_IP, IP_TRANSPARENT}, OptionRule::kPrivileged},
    {{SOL_IPV6, IPV6_V6ONLY}, OptionRule::kFlag},
    {{SOL_IPV6, IPV6_RECVPKTINFO}, OptionRule::kFlag},
    {{SOL_IPV6, IPV6_RECVERR}, OptionRule::kFlag},
    {{SOL_IPV6, IPV6_UNICAST_HOPS}, OptionRule::kNumber, 64, -1, 255},
    {{SOL_IPV6, IPV6_MULTICAST_HOPS}, OptionRule::kNumber, 1, -1, 255},
    {{SOL_IPV6, IPV6_MULTICAST_LOOP}, OptionRule::kNumber, 1, 0, 1},
    {{SOL_TCP, TCP_NODELAY}, OptionRule::kFlag},
    {{SOL_TCP, TCP_CORK}, OptionRule::kFlag},
    {{SOL_TCP, TCP_QUICKACK}, OptionRule::kFlag, 1},
    {{SOL_TCP, TCP_MAXSEG}, OptionRule::kNumber, 1448, 0, 32'767},
    {{SOL_TCP, TCP_KEEPIDLE}, OptionRule::kNumber, 7200, 1, 32'767},
    {{SOL_TCP, TCP_KEEPINTVL}, OptionRule::kNumber, 75, 1, 32'767},
    {{SOL_TCP, TCP_KEEPCNT}, OptionRule::kNumber, 9, 1, 127},
    {{SOL_TCP, TCP_SYNCNT}, OptionRule::kNumber, 6, 1, 127},
    {{SOL_TCP, TCP_USER_TIMEOUT}, OptionRule::kNumber, 0, 0},
    {{SOL_TCP, TCP_CONGESTION}, OptionRule::kText},
    {{SOL_TCP, TCP_INFO}, OptionRule::kReadOnly},
    {{SOL_TCP, TCP_ULP}, OptionRule::kAbsent},
    {{SOL_TCP, TCP_INQ}, OptionRule::kAbsent},
    {{SOL_UDP, UDP_CORK}, OptionRule::kFlag},
};

OptionRule rule_of(OptionName option) {
  const auto* found = std::ranges::find(kOptionRules, option, &OptionRule::option);
  return found == std::end(kOptionRules) ? OptionRule{option} : *found;
}

// Turns a value that a program gives into the value that it reads back. Returns 0 or -errno.
int64_t normalise(const OptionRule& rule, Bytes& value) {
  const int number = unpacked<int>(value);
  switch (rule.form) {
    case OptionRule::kNumber:
      if (number < rule.min_value || number > rule.max_value) return -EINVAL;
      value = packed(number == -1 && rule.min_value == -1 ? rule.initial : number);
      break;
    case OptionRule::kFlag: value = packed(number != 0 ? 1 : 0); break;
    case OptionRule::kBuffer:
      value = packed(std::max(2 * (number < 0 ? kMaxBufferBytes : std::min(number, kMaxBufferBytes)), rule.min_value));
      break;
    case OptionRule::kLowWater: value = packed(number < 0 ? INT_MAX : std::max(number, 1)); break;
    case OptionRule::kTimeout: {
      const auto time = unpacked<timeval>(value);
      if (value.size() < sizeof time) return -EINVAL;
      if (time.tv_usec < 0 || time.tv_usec >= 1'000'000) return -EDOM;
      value = packed(time);
      break;
    }
    case OptionRule::kLinger:
      if (value.size() < sizeof(linger)) return -EINVAL;
      value = packed(linger{number != 0 ? 1 : 0, unpacked<linger>(value).l_linger});
      break;
    case OptionRule::kText: value.resize(value.empty() ? 0 : kOptionTextBytes); break;
    case OptionRule::kPrivileged: return -EPERM;
    case OptionRule::kReadOnly:
    case OptionRule::kAbsent: return -ENOPROTOOPT;
  }
  return 0;
}

}  // namespace

int SocketOptions::last_name(int level) const {
  constexpr int kLastOfNetlink = 12;  // NETLINK_GET_STRICT_CHK
  if (level == SOL_SOCKET) return SO_BUSY_POLL_BUDGET;
  if (kind_.family == AF_NETLINK) return level == SOL_NETLINK ? kLastOfNetlink : 0;
  if (level == SOL_IP) return IP_UNICAST_IF;
  if (level == SOL_IPV6) return kind_.family == AF_INET6 ? IPV6_FREEBIND : 0;
  if (level != kind_.protocol) return 0;
  return level == SOL_TCP ? TCP_TX_DELAY : UDP_CORK;
}

int64_t SocketOptions::set(OptionName option, ByteView value) {
  const OptionRule rule = rule_of(option);
  if (last_name(option.level) == 0) return -ENOPROTOOPT;
  const bool may_be_short = rule.form == OptionRule::kText || option.level == SOL_IP;
  if (value.size() < sizeof(int) && !may_be_short) return -EINVAL;
  if (option.name <= 0 || option.name > last_name(option.level)) return -ENOPROTOOPT;
  if (option == OptionName{SOL_IP, IP_TTL} && unpacked<int>(value) == 0) return -EINVAL;
  Bytes kept(value.begin(), value.end());
  if (const int64_t error = normalise(rule, kept)) return error;
  values_[option] = std::move(kept);
  return 0;
}

int64_t SocketOptions::get(OptionName option, Bytes& value) const {
  if (last_name(option.level) == 0 && kind_.family == AF_INET) return -EOPNOTSUPP;
  if (option.name <= 0 || option.name > last_name(option.level) || rule_of(option).form == OptionRule::kAbsent)
    return -ENOPROTOOPT;
  value = bytes_of(option);
  return 0;
}

Bytes SocketOptions::bytes_of(OptionName option) const {
  if (const auto found = values_.find(option); found != values_.end()) return found->second;
  if (option == OptionName{SOL_SOCKET, SO_DOMAIN}) return packed(kind_.family);
  if (option == OptionName{SOL_SOCKET, SO_TYPE}) return packed(kind_.type);
  if (option == OptionName{SOL_SOCKET, SO_PROTOCOL}) return packed(kind_.protocol);
  if (option == OptionName{SOL_SOCKET, SO_PEERCRED}) return packed(ucred{0, ~uid_t{0}, ~gid_t{0}});
  if (option == OptionName{SOL_TCP, TCP_CONGESTION}) return packed(std::array<char, kOptionTextBytes>{"cubic"});
  switch (const OptionRule rule = rule_of(option); rule.form) {
    case OptionRule::kBuffer: return packed(kind_.type == SOCK_STREAM ? rule.initial : kMaxBufferBytes);
    case OptionRule::kTimeout: return packed(timeval{});
    case OptionRule::kLinger: return packed(linger{});
    case OptionRule::kText: return {};
    default: return packed(rule.initial);
  }
}

}  // namespace mneme::sim::guest
