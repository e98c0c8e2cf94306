// Opens named pipes. Linux would block until the other end is open, so the guest opens with O_NONBLOCK, and then waits.
#include "sim/guest/calls/files/calls.h"

namespace mneme::sim::guest {

namespace {

bool has_other_end(const HostFd& end, bool writes) {
  if (writes) return (end.ready(POLLOUT) & POLLERR) == 0;
  char byte = 0;  // Reading an empty pipe without a writer gives end of file.
  return end.ready(POLLIN) != 0 || (::read(end.get(), &byte, 1) < 0 && errno == EAGAIN);
}

}  // namespace

int64_t open_named_pipe(Call& call, const HostFd& pipe, size_t flags) {
  const uint64_t access = call[flags] & O_ACCMODE;
  const bool waits = access != O_RDWR && (call[flags] & (O_NONBLOCK | O_PATH)) == 0, writes = access == O_WRONLY;
  if (waits) call.arguments[flags] |= O_NONBLOCK;
  const int64_t fd = [&] {
    // Without a reader, a non-blocking open for writing would fail with ENXIO.
    const HostFd reader(waits && writes ? ::open(pipe.link().c_str(), O_RDONLY | O_NONBLOCK) : -1);
    return call.execute();
  }();
  call.kernel.readiness.look();  // Let waiters see this end before it can be closed again.
  if (fd < 0 || !waits) return fd;
  const HostFd end = call.fd(fd);
  bool has_met = false;
  if (call.wait({}, kNever, [&] { return has_met = has_met || has_other_end(end, writes); }) == Waited::kSignal) {
    call.thread.tracee.execute(SYS_close, {static_cast<uint64_t>(fd)});
    return Tracee::kInterrupted;
  }
  ::fcntl(end.get(), F_SETFL, end.flags() & ~O_NONBLOCK);
  return fd;
}

}  // namespace mneme::sim::guest
