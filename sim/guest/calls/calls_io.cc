// System calls that read from or write to descriptors of any kind.
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/sysmacros.h>
#include <sys/uio.h>

#include <algorithm>
#include <climits>
#include <csignal>

#include "sim/guest/calls/files/calls.h"
#include "sim/guest/calls/network/socket_call.h"
#include "sim/guest/calls/network/unix_sockets.h"
#include "sim/guest/kernel/call.h"

namespace mneme::sim::guest {

namespace {

int message_flags(const Call& c) {
  if (c.number == SYS_sendto || c.number == SYS_recvfrom) return c.as_int(3);
  return c.number == SYS_sendmsg || c.number == SYS_recvmsg ? c.as_int(2) : 0;
}

bool needs_seeking_in_stream(const Call& c, const struct stat& status) {
  return given_offset(c) && (S_ISFIFO(status.st_mode) || S_ISSOCK(status.st_mode));
}

// The console is the same device under another name.
bool is_full_device(const Call& c, const HostFd& fd) {
  return c.kernel.command.workplace && read_link(fd.link()) == "/dev/full";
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

bool is_stream(const HostFd& socket) { return socket.socket_option<int>(SO_TYPE) == SOCK_STREAM; }

int64_t read_call(Call& c) {
  const HostFd fd = c.fd(c.as_int(0));
  const struct stat status = fd.status();
  if (needs_seeking_in_stream(c, status)) return kNative;  // fails
  if (Socket* socket = c.kernel.sockets->find(status))
    return SocketCall(c, fd, *socket, message_flags(c)).answer_read();
  if ((c.number == SYS_recvfrom || c.number == SYS_recvmsg) && !S_ISSOCK(status.st_mode)) return kNative;  // fails
  if (!fd || (c.number == SYS_read && c[2] == 0) || (fd.flags() & (O_WRONLY | O_PATH))) return kNative;
  if (S_ISREG(status.st_mode)) return read_file(c, fd, status, buffers_of(c));
  if (status.st_rdev == makedev(1, 8) || status.st_rdev == makedev(1, 9)) return read_random(c);
  if (is_console(status)) return is_full_device(c, fd) ? kNative : 0;
  if (is_terminal(status)) return c.kernel.terminals.read(c, fd);
  if (TimerFd* timer = c.kernel.timerfds.find(status)) return read_timerfd(c, fd, *timer);
  if (SignalFd* signals = c.kernel.signals.files.find(status)) return read_signalfd(c, fd, *signals);
  if (S_ISSOCK(status.st_mode)) return read_unix_socket(c, fd, message_flags(c));
  if (const int64_t error = c.wait_for(fd, POLLIN)) return error;
  return kNative;
}

// --- Writing

int64_t write_console(Call& c, const HostFd& fd, std::string_view bytes) {
  if (is_full_device(c, fd)) return -ENOSPC;
  c.kernel.machine.world().trace().fold_bytes(EventKind::kOutput, c.kernel.machine.actor(), as_bytes(bytes));
  c.thread.process->console->print((fd.flags() & O_ACCMODE) == O_RDWR, bytes);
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
int64_t write_stream(Call& c, const HostFd& fd, std::string_view bytes) {
  for (size_t done = 0;;) {
    int64_t result = write_without_waiting(fd, bytes.substr(done));
    if (result == -EAGAIN) result = c.wait_for(fd, POLLOUT, !(message_flags(c) & MSG_DONTWAIT));
    if (result == -EPIPE && !(message_flags(c) & MSG_NOSIGNAL)) raise_broken_pipe(c);
    if (result < 0) return done > 0 ? static_cast<int64_t>(done) : result;
    done += static_cast<size_t>(result);
    if (done == bytes.size()) return std::ssize(bytes);
  }
}

int64_t write_call(Call& c) {
  const HostFd fd = c.fd(c.as_int(0));
  const struct stat status = fd.status();
  if (needs_seeking_in_stream(c, status)) return kNative;  // fails
  if (Socket* socket = c.kernel.sockets->find(status))
    return SocketCall(c, fd, *socket, message_flags(c)).answer_write();
  const bool sends = c.number == SYS_sendto || c.number == SYS_sendmsg;
  if (!fd || (fd.flags() & O_ACCMODE) == O_RDONLY || (sends && !S_ISSOCK(status.st_mode))) return kNative;  // fails
  const Bytes data = gather(c, buffers_of(c));
  const std::string_view bytes = as_text(data);
  if (c.bad_address()) return -EFAULT;
  if (S_ISREG(status.st_mode)) return write_file(c, fd, status, buffers_of(c), bytes);
  if (is_console(status)) return write_console(c, fd, bytes);
  if (is_terminal(status)) return c.kernel.terminals.write(c, fd, bytes);
  const bool passes_descriptors = c.number == SYS_sendmsg && c.get<msghdr>(c[1]).msg_controllen > 0;
  if (S_ISFIFO(status.st_mode) || (is_stream(fd) && !passes_descriptors)) return write_stream(c, fd, bytes);
  if (S_ISCHR(status.st_mode)) return kNative;
  if (!is_stream(fd)) name_sender(c, fd);
  const auto message = c.number == SYS_sendmsg ? c.get<msghdr>(c[1]) : msghdr{};
  if (const int64_t error = c.number == SYS_sendto ? check_destination(c, c[4], c[5])
                                                   : check_destination(c, reinterpret_cast<uint64_t>(message.msg_name),
                                                                       message.msg_namelen))
    return error;
  return fd.flags() & O_NONBLOCK ? kNative : execute_patiently(c, fd, !(message_flags(c) & MSG_DONTWAIT));
}

// The console of a server is a terminal, so that programs write each line at once. That of a test is none, as in CI;
// otherwise tests would draw progress bars, start pagers, or wait for changes of files.
int64_t control(Call& c) {
  const auto request = static_cast<uint32_t>(c[1]);
  if (_IOC_TYPE(request) == 'T' && request != FIONBIO && request != FIOCLEX && request != FIONCLEX)
    if (const HostFd fd = c.fd(c.as_int(0)); is_terminal(fd.status())) return c.kernel.terminals.control(c, fd);
  const bool sets = request == TCSETS || request == TCSETSW || request == TCSETSF;
  if (!sets && request != TCGETS && request != TIOCGWINSZ) return control_socket(c);
  if (c.kernel.command.workplace || !is_console(c.fd(c.as_int(0)).status())) return kNative;
  if (sets) return 0;
  if (request == TIOCGWINSZ) return c.put(c[2], winsize{25, 100, 0, 0}), 0;
  return c.put(c[2], std::array<char, 36>{}), 0;  // the kernel's struct termios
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
    // Programs then read and write in the ordinary way.
    {SYS_splice, always<-EINVAL>},
    {SYS_copy_file_range, always<-ENOSYS>},
    {SYS_preadv2, always<-ENOSYS>},
};

}  // namespace

std::span<const CallKind> io_calls() { return kIoCalls; }

std::vector<iovec> buffers_at(Call& call, uint64_t address, size_t count) {
  std::vector<iovec> buffers(std::min<size_t>(count, IOV_MAX));
  call.read(address, buffers.data(), buffers.size() * sizeof(iovec));
  for (size_t room = kMaxCallBytes; iovec& buffer : buffers) room -= buffer.iov_len = std::min(buffer.iov_len, room);
  return buffers;
}

std::vector<iovec> buffers_of(Call& call) {
  constexpr long kVectored[] = {SYS_readv, SYS_preadv, SYS_preadv2, SYS_writev, SYS_pwritev, SYS_pwritev2};
  if (std::ranges::count(kVectored, call.number) > 0) return buffers_at(call, call[1], call[2]);
  if (call.number != SYS_sendmsg && call.number != SYS_recvmsg)
    return {{reinterpret_cast<void*>(call[1]), std::min<size_t>(call[2], kMaxCallBytes)}};
  const auto message = call.get<msghdr>(call[1]);
  return buffers_at(call, reinterpret_cast<uint64_t>(message.msg_iov), message.msg_iovlen);
}

Bytes gather(Call& call, std::span<const iovec> buffers) {
  Bytes bytes;
  for (const iovec& buffer : buffers) {
    const size_t at = bytes.size();
    bytes.resize(at + buffer.iov_len);
    call.read(reinterpret_cast<uint64_t>(buffer.iov_base), bytes.data() + at, buffer.iov_len);
  }
  return bytes;
}

int64_t write_bytes(Call& call, const HostFd& to, std::string_view bytes) {
  const struct stat status = to.status();
  if (Socket* socket = call.kernel.sockets->find(status))
    return SocketCall(call, to, *socket).send({Bytes(bytes.begin(), bytes.end()), {}, {}});
  if (is_console(status)) return write_console(call, to, bytes);
  if (is_terminal(status)) return call.kernel.terminals.write(call, to, bytes);
  if (S_ISCHR(status.st_mode)) return std::ssize(bytes);  // such as /dev/null
  return S_ISFIFO(status.st_mode) || is_stream(to) ? write_stream(call, to, bytes) : -EINVAL;
}

void raise_broken_pipe(Call& call) {
  ::tgkill(call.thread.process->id, call.thread.tracee.id(), SIGPIPE);
  call.kernel.signal_sent(call.thread.process.get());
}

}  // namespace mneme::sim::guest
