#include "net/silence_limit.h"

#include <linux/tcp.h>
#include <netinet/in.h>
#include <sys/socket.h>

#include <algorithm>

namespace mneme::net {

namespace {

// Linux answers window probes at most twice a second, so the first two may stay unanswered.
constexpr uint8_t kUnansweredProbes = 3;
constexpr int64_t kMaxKeepAliveSeconds = 32'767;

void set_option(int descriptor, int level, int option, int64_t number) {
  const int value = static_cast<int>(std::min<int64_t>(number, INT32_MAX));
  ::setsockopt(descriptor, level, option, &value, sizeof value);
}

}  // namespace

SilenceLimit::SilenceLimit(env::Clock& clock, int descriptor, Duration limit)
    : Timer([](Timer& timer) { static_cast<SilenceLimit&>(timer).look(); }),
      clock_(clock),
      descriptor_(descriptor),
      limit_(limit) {
  set_user_timeout(limit);
  // With a user timeout, the kernel gives up at the first probe after it, and ignores the count of probes.
  set_option(descriptor, SOL_SOCKET, SO_KEEPALIVE, 1);
  set_option(descriptor, IPPROTO_TCP, TCP_KEEPIDLE, std::clamp<int64_t>(limit / 2s, 1, kMaxKeepAliveSeconds));
  set_option(descriptor, IPPROTO_TCP, TCP_KEEPINTVL, 1);
}

void SilenceLimit::set_user_timeout(Duration timeout) const {
  set_option(descriptor_, IPPROTO_TCP, TCP_USER_TIMEOUT, timeout / 1ms);
}

void SilenceLimit::look() {
  tcp_info info{};
  socklen_t size = sizeof info;
  ::getsockopt(descriptor_, IPPROTO_TCP, TCP_INFO, &info, &size);
  const bool outstanding = info.tcpi_notsent_bytes > 0 || info.tcpi_unacked > 0;
  const bool held_back = outstanding && info.tcpi_snd_wnd < info.tcpi_snd_mss && info.tcpi_probes < kUnansweredProbes;
  if (lifted_ != held_back) set_user_timeout(held_back ? Duration(0) : limit_);
  lifted_ = held_back;
  if (outstanding) look_later();
}

}  // namespace mneme::net
