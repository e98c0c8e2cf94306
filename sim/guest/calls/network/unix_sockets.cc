#include "sim/guest/calls/network/unix_sockets.h"

#include <fmt/format.h>
#include <sys/un.h>

#include <algorithm>

#include "sim/guest/calls/files/calls.h"

namespace mneme::sim::guest {

namespace {

// MSG_WAITALL would block in Linux, so the chunks are read one by one. Only the first can bring descriptors.
int64_t read_all(Call& c, const HostFd& fd) {
  const bool is_message = c.number == SYS_recvmsg;
  c.arguments[is_message ? 2 : 3] |= MSG_DONTWAIT;
  int64_t total = c.execute();
  if (total <= 0 || (is_message && c.get<msghdr>(c[1]).msg_controllen > 0)) return total;
  int64_t end = 0;  // The end of the current buffer, counted over all buffers.
  for (const iovec& buffer : buffers_of(c)) {
    for (end += static_cast<int64_t>(buffer.iov_len); total < end;) {
      if (c.wait_for(fd, POLLIN) != 0) return total;
      const auto missing = static_cast<uint64_t>(end - total);
      const uint64_t at = reinterpret_cast<uint64_t>(buffer.iov_base) + buffer.iov_len - missing;
      const int64_t got = c.thread.tracee.execute(SYS_recvfrom, {c[0], at, missing, MSG_DONTWAIT});
      if (got <= 0) return total;
      total += got;
    }
  }
  return total;
}

// Binds a Unix socket without a name to an abstract one of five hexadecimal digits, as Linux does, but by the seed.
void autobind(Call& call, const HostFd& fd) {
  constexpr uint64_t kNames = 1 << 20;
  constexpr socklen_t kAddressBytes = sizeof(sa_family_t) + 6;
  sockaddr_un address{};
  auto* generic = reinterpret_cast<sockaddr*>(&address);
  socklen_t size = sizeof address;
  if (::getsockname(fd.get(), generic, &size) != 0 || address.sun_family != AF_UNIX || size > sizeof(sa_family_t))
    return;
  const uint64_t first = xxh3(call.kernel.random_bytes(8)) % kNames;
  for (uint64_t nth = 0; nth < kNames; ++nth) {
    std::ranges::copy(fmt::format("{:05x}", (first + nth) % kNames), &address.sun_path[1]);
    if (::bind(fd.get(), generic, kAddressBytes) == 0 || errno != EADDRINUSE) return;
  }
}

}  // namespace

int64_t bind_unix_socket(Call& call, const HostFd& fd) {
  // The guest's own call then finds the socket named, and succeeds.
  if (static_cast<socklen_t>(call[2]) == sizeof(sa_family_t) && call.get<sa_family_t>(call[1]) == AF_UNIX)
    autobind(call, fd);
  return bind_to_path(call, fd);
}

void name_sender(Call& call, const HostFd& fd) {
  if (fd.socket_option<int>(SO_PASSCRED) != 0) autobind(call, fd);
}

int64_t check_destination(Call& call, uint64_t address, size_t size) {
  struct {
    sockaddr_un to;
    char end;  // Terminates a path that fills sun_path.
  } given{};
  if (address != 0) call.read(address, &given.to, std::min<size_t>(static_cast<uint32_t>(size), sizeof given.to));
  if (call.bad_address()) return -EFAULT;
  if (given.to.sun_family != AF_UNIX || given.to.sun_path[0] == '\0') return 0;
  const HostFd file = open_in_guest(call, absolute_path(call, AT_FDCWD, given.to.sun_path));
  if (!file) return -ENOENT;
  if (call.kernel.mirror.private_files.has(file.status())) return 0;
  return std::ranges::count(call.kernel.own_devices, file.status().st_dev) > 0 ? 0 : -EACCES;
}

int64_t execute_patiently(Call& call, const HostFd& fd, bool may_wait) {
  const int flags = fd.flags();
  ::fcntl(fd.get(), F_SETFL, flags | O_NONBLOCK);
  const int64_t result = call.execute();
  ::fcntl(fd.get(), F_SETFL, flags);
  if (result != -EAGAIN || !may_wait || (flags & O_NONBLOCK)) return result;
  const Instant deadline = call.socket_deadline(fd.socket_option<timeval>(SO_SNDTIMEO));
  const Instant retry = call.after(1ms);
  const Waited waited = call.wait({}, std::min(retry, deadline));
  return waited == Waited::kTimeout && retry < deadline ? kAgain : result_of_wait(waited, deadline);
}

int64_t read_unix_socket(Call& call, const HostFd& fd, int flags) {
  const bool may_wait = !(flags & MSG_DONTWAIT);
  if (fd.ready(POLLIN) == 0) {
    if (fd.socket_option<int>(SO_ACCEPTCONN) != 0) return kNative;  // Linux refuses the call.
    if (const int64_t error = call.wait_for(fd, POLLIN, may_wait)) return error;
  }
  const bool wants_all = (flags & (MSG_WAITALL | MSG_PEEK)) == MSG_WAITALL;
  return wants_all && may_wait && fd.socket_option<int>(SO_TYPE) == SOCK_STREAM ? read_all(call, fd) : kNative;
}

}  // namespace mneme::sim::guest
