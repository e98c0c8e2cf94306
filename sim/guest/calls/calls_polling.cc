// System calls that wait for several descriptors. Linux knows the events of all but the simulated sockets.
#include <sys/epoll.h>

#include <algorithm>
#include <climits>

#include "sim/guest/kernel/call.h"

namespace mneme::sim::guest {

namespace {

constexpr size_t kMaxPolled = 65'536;  // The max number of descriptors in one call.

Instant after_milliseconds(Call& c, int timeout) {
  return timeout < 0 ? kNever : c.after(std::chrono::milliseconds(timeout));
}

// Each poll costs a ptrace stop. So a thread that does nothing but poll with a timeout of 0 waits a little for an
// event.
Instant not_too_soon(Call& c, Instant deadline) {
  constexpr uint32_t kFreePolls = 100;
  constexpr Duration kStep = 200ns, kLongest = 200us;
  const Instant now = c.kernel.env.clock.now();
  if (deadline > now || ++c.thread.empty_polls <= kFreePolls) return deadline;
  return now + std::min(c.thread.empty_polls * kStep, kLongest);
}

bool is_bad_timeout(Call& c, uint64_t address) { return address != 0 && !is_valid(c.get<timespec>(address)); }

// Sets the `revents` of the guest's descriptors.
Waited wait_for_any(Call& c, std::span<pollfd> wanted, Instant deadline, uint64_t mask) {
  std::vector<HostFd> copies;
  std::vector<pollfd> polled;    // The descriptors that Linux polls.
  std::vector<pollfd*> origins;  // The entry of `wanted` for each entry of `polled`.
  std::vector<std::pair<pollfd*, const Socket*>> simulated;
  for (pollfd& one : wanted) {
    one.revents = 0;
    if (one.fd < 0) continue;
    const HostFd& copy = copies.emplace_back(c.fd(one.fd));
    if (const Socket* socket = c.kernel.sockets->find(copy.status())) {
      simulated.emplace_back(&one, socket);
    } else {
      polled.push_back({copy ? copy.get() : INT_MAX, one.events, 0});  // INT_MAX gives POLLNVAL
      origins.push_back(&one);
    }
  }
  if (!polled.empty()) c.kernel.sockets->notice_closes();  // an epoll instance may have closed sockets
  c.kernel.signals.will_poll(c.thread, polled);
  auto poll_sockets = [&] {
    for (const auto& [one, socket] : simulated)
      one->revents = static_cast<short>(socket->events() & static_cast<uint16_t>(one->events | POLLERR | POLLHUP));
    return std::ranges::any_of(wanted, &pollfd::revents);
  };
  const Waited waited = c.wait(polled, not_too_soon(c, deadline), poll_sockets, mask);
  poll_sockets();
  for (size_t i = 0; i < polled.size(); ++i) origins[i]->revents = polled[i].revents;
  return waited;
}

int64_t poll_call(Call& c) {
  const bool plain = c.number == SYS_poll;
  if (c[1] > kMaxPolled || (!plain && is_bad_timeout(c, c[2]))) return -EINVAL;
  std::vector<pollfd> fds(c[1]);
  c.read(c[0], fds.data(), fds.size() * sizeof(pollfd));
  const uint64_t mask = plain ? 0 : c[3];
  const Instant deadline = plain ? after_milliseconds(c, c.as_int(2)) : deadline_at(c, c[2]);
  if (wait_for_any(c, fds, deadline, mask) == Waited::kSignal) return c.interrupted(mask);
  c.write(c[0], fds.data(), fds.size() * sizeof(pollfd));
  return std::ranges::count_if(fds, &pollfd::revents);
}

// --- select

constexpr short kEventsOfSets[] = {POLLIN | POLLHUP | POLLERR, POLLOUT | POLLERR, POLLPRI};

bool is_selected(const pollfd& one) { return (one.revents & (one.events | POLLNVAL)) != 0; }

// Leaves only the descriptors that are ready or not open.
Waited wait_for_selected(Call& c, std::vector<pollfd>& fds, Instant deadline, uint64_t mask) {
  Waited waited{};
  // poll() always reports a hangup, but select() only in its first set.
  while ((waited = wait_for_any(c, fds, deadline, mask)) == Waited::kReady && std::ranges::none_of(fds, is_selected))
    std::erase_if(fds, [](const pollfd& one) { return one.revents != 0; });
  std::erase_if(fds, std::not_fn(is_selected));
  return waited;
}

int64_t select_call(Call& c) {
  const bool plain = c.number == SYS_select;
  const auto count = static_cast<uint32_t>(c[0]);
  if (count > kMaxPolled || is_bad_timeout(c, c[4])) return -EINVAL;
  std::vector<uint64_t> bits((count + 63) / 64);
  std::vector<pollfd> fds;
  for (size_t set = 0; set < 3; ++set) {
    if (c[set + 1] == 0) continue;
    c.read(c[set + 1], bits.data(), bits.size() * 8);
    for (uint32_t fd = 0; fd < count; ++fd)
      if (bits[fd / 64] >> fd % 64 & 1) fds.push_back({static_cast<int>(fd), kEventsOfSets[set], 0});
  }
  const Instant deadline = plain && c[4] != 0 ? c.after(duration_of(c.get<timeval>(c[4]))) : deadline_at(c, c[4]);
  const uint64_t mask = plain || c[5] == 0 ? 0 : c.get<uint64_t>(c[5]);
  const Waited waited = wait_for_selected(c, fds, deadline, mask);
  const Duration left = deadline - c.after(0ns);
  if (plain)
    c.put(c[4], timeval_of(left));
  else
    c.put(c[4], timespec_of(left));
  if (waited == Waited::kSignal) return c.interrupted(mask);
  if (std::ranges::count(fds, POLLNVAL, &pollfd::revents) > 0) return -EBADF;
  for (size_t set = 0; set < 3; ++set) {
    std::ranges::fill(bits, 0);
    for (const pollfd& one : fds)
      if (one.events == kEventsOfSets[set]) bits[static_cast<size_t>(one.fd / 64)] |= uint64_t{1} << one.fd % 64;
    c.write(c[set + 1], bits.data(), bits.size() * 8);
  }
  return std::ssize(fds);
}

// --- epoll

int64_t control_epoll(Call& c) {
  const HostFd fd = c.fd(c.as_int(2));
  const struct stat status = fd.status();
  if (!c.kernel.sockets->find(status)) return kNative;
  const auto wanted = c.as_int(1) == EPOLL_CTL_DEL ? epoll_event{} : c.get<epoll_event>(c[3]);
  if (c.bad_address()) return -EFAULT;
  const int64_t result = c.kernel.sockets->watch(c.fd(c.as_int(0)), c.as_int(1), c.as_int(2), status, wanted);
  // Let Linux answer instead of ENOENT: no epoll instance has the socket's placeholder descriptor either, and Linux
  // also checks that the first argument is an epoll instance.
  return result == -ENOENT ? kNative : result;
}

int64_t wait_for_epoll(Call& c) {
  constexpr int kMaxEvents = 256;  // Further events stay for the next call.
  const bool has_timespec = c.number == SYS_epoll_pwait2;
  if (has_timespec && is_bad_timeout(c, c[3])) return -EINVAL;
  const HostFd epoll = c.fd(c.as_int(0));
  const Instant deadline = not_too_soon(c, has_timespec ? deadline_at(c, c[3]) : after_milliseconds(c, c.as_int(3)));
  const uint64_t mask = c.number == SYS_epoll_wait ? 0 : c[4];
  for (epoll_event events[kMaxEvents];;) {
    c.kernel.sockets->notice_closes();
    const int64_t count = or_errno(::epoll_wait(epoll.get(), events, std::min(c.as_int(2), kMaxEvents), 0));
    for (int64_t i = 0; i < count; ++i) events[i] = c.kernel.sockets->translate(events[i]);
    if (count > 0) c.write(c[1], events, static_cast<size_t>(count) * sizeof(epoll_event));
    if (count != 0 || (!has_timespec && c.as_int(3) == 0 && deadline <= c.kernel.env.clock.now())) return count;
    pollfd one{epoll.get(), POLLIN, 0};
    const Waited waited = c.wait({&one, 1}, deadline, {}, mask);
    if (waited == Waited::kSignal) c.interrupted(mask);  // unlike poll(), the call is never restarted
    if (waited != Waited::kReady) return waited == Waited::kTimeout ? 0 : -EINTR;
  }
}

constexpr CallKind kPollingCalls[] = {
    {SYS_poll, poll_call},
    {SYS_ppoll, poll_call},
    {SYS_select, select_call},
    {SYS_pselect6, select_call},
    {SYS_epoll_ctl, control_epoll, false},
    {SYS_epoll_wait, wait_for_epoll},
    {SYS_epoll_pwait, wait_for_epoll},
    {SYS_epoll_pwait2, wait_for_epoll},
};

}  // namespace

std::span<const CallKind> polling_calls() { return kPollingCalls; }

}  // namespace mneme::sim::guest
