// Pseudo-terminals. They are those of Linux, with its line editing and job control.
//
// Linux moves their bytes in a work queue, at a real time of its own choice. It waits for that queue only when a reader
// finds no input. So that runs repeat:
//
//   - After a write to the master, the simulator waits until the other end has taken the bytes, with their echo and
//     their signals. If that end has unread lines and the bytes end no further line, Linux shows no sign of that, and
//     the simulator waits for some real time.
//   - A read of the master goes on until it finds no more bytes.
//   - A writer at the other end waits before the buffers of Linux are full.
#pragma once

#include <map>
#include <string_view>

#include "sim/guest/host/host_fd.h"

namespace mneme::sim::guest {

class Call;
class Kernel;

// True for both ends of a pseudo-terminal, and for /dev/tty.
bool is_terminal(const struct stat& status);

class Terminals {
 public:
  explicit Terminals(Kernel& kernel) : kernel_(kernel) {}

  // These answer a call on such a descriptor. read() and write() may suspend.
  int64_t read(Call& call, const HostFd& fd);
  int64_t write(Call& call, const HostFd& fd, std::string_view bytes);
  int64_t control(Call& call, const HostFd& fd);
  // Call after each time slice of a thread: closing a master sends SIGHUP, and threads do not stop for close().
  void notice_hangups();

 private:
  int64_t read_master(Call& call, const HostFd& master);
  int64_t write_output(const HostFd& fd, std::string_view bytes);

  Kernel& kernel_;
  std::map<unsigned, size_t> unread_;  // The bytes of unread output of each open terminal, keyed by its number.
};

}  // namespace mneme::sim::guest
