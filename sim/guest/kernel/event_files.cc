#include "sim/guest/kernel/event_files.h"

#include "sim/guest/kernel/call.h"

namespace mneme::sim::guest {

int64_t EventPipe::open(Call& call, uint64_t flags) {
  Tracee& tracee = call.thread.tracee;
  const OnStack ends(tracee, std::array<int, 2>{});
  if (const int64_t error = tracee.execute(SYS_pipe2, {ends.address(), flags})) return error;
  const auto [reading, writing] = ends.get();
  writing_ = call.fd(writing);
  device_ = writing_.status().st_dev;
  inode_ = writing_.status().st_ino;
  tracee.execute(SYS_close, {static_cast<uint64_t>(writing)});
  return reading;
}

bool EventPipe::set_readable(bool readable) {
  if (readable_ == readable) return false;
  readable_ = readable;
  char byte = 0;
  if (readable) return ::write(writing_.get(), &byte, 1) == 1;
  return ::read(HostFd(::open(writing_.link().c_str(), O_RDONLY | O_NONBLOCK)).get(), &byte, 1) == 1;
}

}  // namespace mneme::sim::guest
