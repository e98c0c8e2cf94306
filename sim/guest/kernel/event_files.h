// The timerfds and signalfds of a machine.
//
// A real timerfd runs on real time, and Linux tells only a process itself whether its signalfd is readable. So the
// guest gets the reading end of a pipe, which holds a byte while the descriptor is to be readable, and the simulator
// answers read(). The simulator keeps only the writing end, so dup, fork, close and epoll need no simulation.
#pragma once

#include <list>

#include "sim/guest/machine/clocks.h"

namespace mneme::sim::guest {

class Call;
struct Thread;

class EventPipe {
 public:
  // Makes the pipe in the calling thread. `flags`: O_NONBLOCK and O_CLOEXEC. Returns its descriptor, or -errno.
  int64_t open(Call& call, uint64_t flags);
  // True if the guest's descriptor with this status is the reading end.
  bool is(const struct stat& status) const { return status.st_dev == device_ && status.st_ino == inode_; }
  bool is_closed() const { return !writing_ || writing_.ready(0) != 0; }
  // Returns true if the state has changed.
  bool set_readable(bool readable);

 private:
  HostFd writing_;
  dev_t device_ = ~dev_t{0};
  ino_t inode_ = 0;
  bool readable_ = false;
};

struct TimerFd : EventPipe {
  TimerFd(Clocks& clocks, ClockKind its_clock) : timer(clocks), clock(its_clock) {}

  GuestTimer timer;
  const ClockKind clock;
  uint64_t expirations = 0;  // since the last read
  bool cancelled = false;    // Set by a jump of the wall clock, with TFD_TIMER_CANCEL_ON_SET.
};

struct SignalFd : EventPipe {
  uint64_t mask = 0;
  pid_t creator = 0;  // a process, by its id in the guest
  // The pipe shows the signals of this thread: the last one to create, poll or read the descriptor. May be null.
  Thread* reader = nullptr;
};

template <class File>
class EventFiles {
 public:
  // Also forgets the files that guests have closed.
  File& add(auto&&... arguments) {
    files_.remove_if([](const File& file) { return file.is_closed(); });
    return files_.emplace_back(arguments...);
  }
  // Returns null if there is no such file. The result is valid as long as a copy of the guest's descriptor is open.
  File* find(const struct stat& status) {
    for (File& file : files_)
      if (file.is(status)) return &file;
    return nullptr;
  }
  auto begin() { return files_.begin(); }
  auto end() { return files_.end(); }

 private:
  std::list<File> files_;  // oldest first
};

// These answer read(). `fd`: a copy of the guest's descriptor.
int64_t read_timerfd(Call& call, const HostFd& fd, TimerFd& file);
int64_t read_signalfd(Call& call, const HostFd& fd, SignalFd& file);

}  // namespace mneme::sim::guest
