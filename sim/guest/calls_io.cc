// System calls that read from, write to, or wait for descriptors of any kind.
#include <sys/epoll.h>
#include <sys/ioctl.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/sysmacros.h>
#include <sys/uio.h>

#include <algorithm>
#include <climits>
#include <csignal>

#include "sim/guest/call.h"
#include "sim/guest/files/calls.h"

namespace mneme::sim::guest {

namespace {

constexpr size_t kMostPolled = 65'536;  // descriptors or events of one call

// The guest's buffers of a call that reads or writes.
std::vector<iovec> buffers_of(Call& c) {
  std::vector<iovec> buffers{{reinterpret_cast<void*>(c[1]), c[2]}};
  auto read_list = [&](uint64_t address, size_t count) {
    buffers.resize(std::min<size_t>(count, IOV_MAX));
    c.read(address, buffers.data(), buffers.size() * sizeof(iovec));
  };
  if (c.number == SYS_sendmsg || c.number == SYS_recvmsg) {
    const auto message = c.get<msghdr>(c[1]);
    read_list(reinterpret_cast<uint64_t>(message.msg_iov), message.msg_iovlen);
  } else if (c.number == SYS_readv || c.number == SYS_preadv || c.number == SYS_writev || c.number == SYS_pwritev ||
             c.number == SYS_pwritev2) {
    read_list(c[1], c[2]);
  }
  for (size_t room = kMostCallBytes; iovec & buffer : buffers) room -= buffer.iov_len = std::min(buffer.iov_len, room);
  return buffers;
}

int message_flags(const Call& c) {
  if (c.number == SYS_sendto || c.number == SYS_recvfrom) return c.as_int(3);
  return c.number == SYS_sendmsg || c.number == SYS_recvmsg ? c.as_int(2) : 0;
}

bool is_unconnected(const TcpSocket* tcp) {
  return tcp && (tcp->state == TcpSocket::State::kNew || tcp->state == TcpSocket::State::kListening);
}

// --- Reading

int64_t read_random(Call& c) {
  int64_t total = 0;
  for (const iovec& buffer : buffers_of(c)) {
    const std::string bytes = c.kernel.random_bytes(buffer.iov_len);
    c.write(reinterpret_cast<uint64_t>(buffer.iov_base), bytes.data(), bytes.size());
    total += std::ssize(bytes);
  }
  return total;
}

// MSG_WAITALL would block in Linux, so the pieces are read one by one.
int64_t read_all(Call& c, const HostFd& fd) {
  if (c.number != SYS_recvfrom || (c[3] & MSG_PEEK)) return c.unsupported();
  c.arguments[3] |= MSG_DONTWAIT;
  for (int64_t total = 0;;) {
    const int64_t got = c.execute();
    if (got <= 0) return total > 0 ? total : got;
    total += got;
    c.arguments[1] += static_cast<uint64_t>(got);
    c.arguments[2] -= static_cast<uint64_t>(got);
    if (c[2] == 0 || c.wait_for(fd, POLLIN) != 0) return total;
  }
}

// Takes one signal with sigtimedwait(), whose arguments and result have room in the guest's buffer.
int64_t read_signal(Call& c, uint64_t mask) {
  static_assert(sizeof(siginfo_t) == sizeof(signalfd_siginfo));
  if (c.number != SYS_read || c[2] < sizeof(signalfd_siginfo)) return -EINVAL;
  c.put(c[1], std::array<uint64_t, 3>{mask, 0, 0});  // the signals, and a timeout of 0
  const int64_t signal = c.thread.tracee.execute(SYS_rt_sigtimedwait, {c[1], c[1], c[1] + 8, 8});
  c.kernel.signal_sent();
  if (signal < 0) return signal;
  const auto info = c.get<siginfo_t>(c[1]);
  c.put(c[1], signalfd_siginfo{.ssi_signo = static_cast<uint32_t>(signal),
                               .ssi_code = info.si_code,
                               .ssi_pid = static_cast<uint32_t>(info.si_pid),
                               .ssi_uid = info.si_uid,
                               .ssi_status = info.si_status});
  return sizeof(signalfd_siginfo);
}

bool is_stream(const HostFd& socket) {
  int type = 0;
  socklen_t size = sizeof type;
  return ::getsockopt(socket.get(), SOL_SOCKET, SO_TYPE, &type, &size) == 0 && type == SOCK_STREAM;
}

int64_t read_call(Call& c) {
  const HostFd fd = c.fd(c.as_int(0));
  const struct stat status = fd.status();
  if (!fd || (c.number == SYS_read && c[2] == 0) || (fd.flags() & (O_WRONLY | O_PATH))) return kNative;
  if (S_ISREG(status.st_mode)) return read_file(c, fd, status, buffers_of(c));
  if (status.st_rdev == makedev(1, 8) || status.st_rdev == makedev(1, 9)) return read_random(c);
  if (is_console(status)) return 0;
  TcpSocket* tcp = c.kernel.tcp.find(status);
  if (is_unconnected(tcp)) return -ENOTCONN;
  if (const int64_t error = c.wait_for(fd, POLLIN, !(message_flags(c) & MSG_DONTWAIT))) return error;
  if (const auto known = c.thread.process->signalfds.find(c.as_int(0));
      known != c.thread.process->signalfds.end() && id_of_eventfd(known->second.counter) == id_of_eventfd(fd))
    return read_signal(c, known->second.mask);
  if (char byte = 0; tcp && tcp->error != 0 && ::recv(fd.get(), &byte, 1, MSG_PEEK | MSG_DONTWAIT) <= 0)
    return -std::exchange(tcp->error, 0);
  return (message_flags(c) & MSG_WAITALL) && is_stream(fd) ? read_all(c, fd) : kNative;
}

// --- Writing

int64_t write_console(Call& c, const HostFd& fd, std::string_view bytes) {
  c.kernel.machine.world().trace().fold_bytes(EventKind::kOutput, c.kernel.machine.actor(), as_bytes(bytes));
  c.kernel.print((fd.flags() & O_ACCMODE) == O_RDWR, bytes);
  return std::ssize(bytes);
}

int64_t write_without_waiting(const HostFd& fd, std::string_view bytes) {
  const int flags = fd.flags();
  if (!(flags & O_NONBLOCK)) ::fcntl(fd.get(), F_SETFL, flags | O_NONBLOCK);
  const int64_t written = or_errno(::write(fd.get(), bytes.data(), bytes.size()));
  if (!(flags & O_NONBLOCK)) ::fcntl(fd.get(), F_SETFL, flags);
  return written;
}

// The simulator writes to pipes and stream sockets itself, because Linux would block until all bytes have room.
int64_t write_stream(Call& c, const HostFd& fd, TcpSocket* tcp, std::string_view bytes) {
  for (size_t done = 0;;) {
    int64_t result = is_unconnected(tcp)      ? -EPIPE
                     : tcp && tcp->error != 0 ? -std::exchange(tcp->error, 0)
                     : tcp && tcp->state == TcpSocket::State::kConnecting
                         ? -EAGAIN
                         : write_without_waiting(fd, bytes.substr(done));
    if (result == -EAGAIN) result = c.wait_for(fd, POLLOUT, !(message_flags(c) & MSG_DONTWAIT));
    if (result == -EPIPE && !(message_flags(c) & MSG_NOSIGNAL))
      ::tgkill(c.thread.process->id, c.thread.tracee.id(), SIGPIPE), c.kernel.signal_sent();
    if (result < 0) return done > 0 ? static_cast<int64_t>(done) : result;
    done += static_cast<size_t>(result);
    if (done == bytes.size()) return std::ssize(bytes);
  }
}

int64_t write_call(Call& c) {
  const HostFd fd = c.fd(c.as_int(0));
  const struct stat status = fd.status();
  const bool sends = c.number == SYS_sendto || c.number == SYS_sendmsg;
  if (!fd || (fd.flags() & O_ACCMODE) == O_RDONLY || (sends && !S_ISSOCK(status.st_mode))) return kNative;  // fails
  std::string bytes;
  for (const iovec& buffer : buffers_of(c)) {
    bytes.resize(bytes.size() + buffer.iov_len);
    c.read(reinterpret_cast<uint64_t>(buffer.iov_base), &bytes[bytes.size() - buffer.iov_len], buffer.iov_len);
  }
  if (c.bad_address()) return -EFAULT;
  if (S_ISREG(status.st_mode)) return write_file(c, fd, status, buffers_of(c), bytes);
  if (is_console(status)) return write_console(c, fd, bytes);
  TcpSocket* tcp = c.kernel.tcp.find(status);
  const bool passes_descriptors = c.number == SYS_sendmsg && c.get<msghdr>(c[1]).msg_controllen > 0;
  if (tcp || S_ISFIFO(status.st_mode) || (is_stream(fd) && !passes_descriptors)) return write_stream(c, fd, tcp, bytes);
  if (S_ISCHR(status.st_mode)) return kNative;
  const auto message = c.number == SYS_sendmsg ? c.get<msghdr>(c[1]) : msghdr{};
  if (const int64_t error = c.number == SYS_sendto ? check_destination(c, c[4], c[5])
                                                   : check_destination(c, reinterpret_cast<uint64_t>(message.msg_name),
                                                                       message.msg_namelen))
    return error;
  bind_udp(c, fd);
  return fd.flags() & O_NONBLOCK ? kNative : execute_patiently(c, fd, !(message_flags(c) & MSG_DONTWAIT));
}

// The console is a terminal, so that programs write each line at once.
int64_t control(Call& c) {
  const auto request = static_cast<uint32_t>(c[1]);
  if ((request != TCGETS && request != TIOCGWINSZ) || !is_console(c.fd(c.as_int(0)).status())) return kNative;
  if (request == TIOCGWINSZ) return c.put(c[2], winsize{25, 100, 0, 0}), 0;
  return c.put(c[2], std::array<char, 36>{}), 0;  // the kernel's struct termios
}

// --- Waiting

Instant after_milliseconds(Call& c, int timeout) {
  return timeout < 0 ? kNever : c.kernel.env.clock.now() + std::chrono::milliseconds(timeout);
}

// Sets the `revents` of the guest's descriptors.
Waited wait_for_any(Call& c, std::span<pollfd> wanted, Instant deadline, uint64_t mask) {
  std::vector<HostFd> copies;
  std::vector<pollfd> polled;
  for (const pollfd& one : wanted) {
    const HostFd& copy = copies.emplace_back(c.fd(one.fd));
    polled.push_back({copy || one.fd < 0 ? copy.get() : INT_MAX, one.events, 0});  // INT_MAX gives POLLNVAL
  }
  const Waited waited = c.wait(polled, deadline, {}, mask);
  for (size_t i = 0; i < wanted.size(); ++i) wanted[i].revents = polled[i].revents;
  return waited;
}

int64_t poll_call(Call& c) {
  if (c[1] > kMostPolled) return -EINVAL;
  std::vector<pollfd> fds(c[1]);
  c.read(c[0], fds.data(), fds.size() * sizeof(pollfd));
  const bool plain = c.number == SYS_poll;
  const uint64_t mask = plain ? 0 : c[3];
  if (wait_for_any(c, fds, plain ? after_milliseconds(c, c.as_int(2)) : deadline_at(c, c[2]), mask) == Waited::kSignal)
    return c.interrupted(mask);
  c.write(c[0], fds.data(), fds.size() * sizeof(pollfd));
  return std::ranges::count_if(fds, &pollfd::revents);
}

int64_t select_call(Call& c) {
  constexpr short kEvents[] = {POLLIN, POLLOUT, POLLPRI};  // of the three sets
  const auto count = static_cast<uint32_t>(c[0]);
  if (count > kMostPolled) return -EINVAL;
  std::vector<uint64_t> bits((count + 63) / 64);
  std::vector<pollfd> fds;
  for (size_t set = 0; set < 3; ++set) {
    if (c[set + 1] == 0) continue;
    c.read(c[set + 1], bits.data(), bits.size() * 8);
    for (uint32_t fd = 0; fd < count; ++fd)
      if (bits[fd / 64] >> fd % 64 & 1) fds.push_back({static_cast<int>(fd), kEvents[set], 0});
  }
  const bool plain = c.number == SYS_select;
  const env::Clock& clock = c.kernel.env.clock;
  const Instant deadline = plain && c[4] != 0 ? clock.now() + duration_of(c.get<timeval>(c[4])) : deadline_at(c, c[4]);
  const uint64_t mask = plain || c[5] == 0 ? 0 : c.get<uint64_t>(c[5]);
  const Waited waited = wait_for_any(c, fds, deadline, mask);
  plain ? c.put(c[4], timeval_of(deadline - clock.now())) : c.put(c[4], timespec_of(deadline - clock.now()));
  if (waited == Waited::kSignal) return c.interrupted(mask);
  if (std::ranges::count(fds, POLLNVAL, &pollfd::revents) > 0) return -EBADF;
  std::erase_if(fds,
                [](const pollfd& one) { return (one.events == POLLPRI ? one.revents & POLLPRI : one.revents) == 0; });
  for (size_t set = 0; set < 3; ++set) {
    std::ranges::fill(bits, 0);
    for (const pollfd& one : fds)
      if (one.events == kEvents[set]) bits[static_cast<size_t>(one.fd / 64)] |= uint64_t{1} << one.fd % 64;
    c.write(c[set + 1], bits.data(), bits.size() * 8);
  }
  return std::ssize(fds);
}

int64_t epoll_call(Call& c) {
  constexpr int kMostEvents = 256;  // the others stay for the next call
  const HostFd epoll = c.fd(c.as_int(0));
  const Instant deadline = c.number == SYS_epoll_pwait2 ? deadline_at(c, c[3]) : after_milliseconds(c, c.as_int(3));
  const uint64_t mask = c.number == SYS_epoll_wait ? 0 : c[4];
  for (epoll_event events[kMostEvents];;) {
    const int64_t count = or_errno(::epoll_wait(epoll.get(), events, std::min(c.as_int(2), kMostEvents), 0));
    if (count > 0) c.write(c[1], events, static_cast<size_t>(count) * sizeof(epoll_event));
    if (count != 0) return count;
    pollfd one{epoll.get(), POLLIN, 0};
    if (const Waited waited = c.wait({&one, 1}, deadline, {}, mask); waited != Waited::kReady)
      return waited == Waited::kTimeout ? 0 : c.interrupted(mask);
  }
}

constexpr CallKind kIoCalls[] = {
    {SYS_read, read_call},
    {SYS_pread64, read_call},
    {SYS_preadv, read_call},
    {SYS_readv, read_call},
    {SYS_recvfrom, read_call},
    {SYS_recvmsg, read_call},
    {SYS_write, write_call},
    {SYS_writev, write_call},
    {SYS_pwrite64, write_call},
    {SYS_pwritev, write_call},
    {SYS_pwritev2, write_call},
    {SYS_sendto, write_call},
    {SYS_sendmsg, write_call},
    {SYS_ioctl, control},
    {SYS_poll, poll_call},
    {SYS_ppoll, poll_call},
    {SYS_select, select_call},
    {SYS_pselect6, select_call},
    {SYS_epoll_wait, epoll_call},
    {SYS_epoll_pwait, epoll_call},
    {SYS_epoll_pwait2, epoll_call},
    // Programs then read and write in the ordinary way.
    {SYS_splice, always<-EINVAL>},
    {SYS_copy_file_range, always<-ENOSYS>},
    {SYS_sendmmsg, always<-ENOSYS>},
    {SYS_recvmmsg, always<-ENOSYS>},
    {SYS_preadv2, always<-ENOSYS>},
};

}  // namespace

std::span<const CallKind> io_calls() { return kIoCalls; }

int64_t write_bytes(Call& call, const HostFd& fd, std::string_view bytes) {
  const struct stat status = fd.status();
  if (is_console(status)) return write_console(call, fd, bytes);
  if (S_ISCHR(status.st_mode)) return std::ssize(bytes);  // such as /dev/null
  TcpSocket* tcp = call.kernel.tcp.find(status);
  return tcp || S_ISFIFO(status.st_mode) || is_stream(fd) ? write_stream(call, fd, tcp, bytes) : -EINVAL;
}

}  // namespace mneme::sim::guest
