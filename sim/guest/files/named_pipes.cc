// Opens named pipes. Linux would block until the other end is open, so the guest opens with O_NONBLOCK, and then waits.
#include "sim/guest/files/calls.h"

namespace mneme::sim::guest {

namespace {

bool has_other_end(const HostFd& end, bool writes) {
  if (writes) return (end.ready(POLLOUT) & POLLERR) == 0;
  char byte = 0;  // an empty pipe without a writer is at its end
  return end.ready(POLLIN) != 0 || (::read(end.get(), &byte, 1) < 0 && errno == EAGAIN);
}

}  // namespace

int64_t open_named_pipe(Call& call, const HostFd& pipe, size_t flags) {
  const uint64_t access = call[flags] & O_ACCMODE;
  const bool waits = access != O_RDWR && (call[flags] & (O_NONBLOCK | O_PATH)) == 0, writes = access == O_WRONLY;
  if (waits) call.arguments[flags] |= O_NONBLOCK;
  const int64_t fd = [&] {
    const HostFd reader(waits && writes ? ::open(pipe.link().c_str(), O_RDONLY | O_NONBLOCK) : -1);  // or ENXIO
    return call.execute();
  }();
  call.kernel.readiness.look();  // before this end can be closed again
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
