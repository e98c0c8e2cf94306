// The namespaces in which the processes of one machine live, from its start to its next crash.
//
// A guest has its own users, process ids, mounts, network, IPC and host name. It runs as user 1000 without
// capabilities, and may read those mounted files that the simulator's user may read. It sees these files:
//
//   /data                          its working directory: a tmpfs that mirrors the simulated disk (files/mirror.h)
//   /tmp, /dev/shm                 empty at each start
//   /usr, /etc, /opt, /bin, ...    the host's, read-only; so are Command::mounts, and this program as /run/bin/mneme
//   /etc/hosts, passwd, group      the machines of the world, and the one user
//   /sys, /proc                    see machine/system_files.h
//   /dev/console                   standard output (opened O_WRONLY) and standard error (O_RDWR)
//
// The first process of the namespaces only starts the command and reaps orphans. Linux kills it when the simulator
// dies, and with it all other processes; the mounts vanish with them.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "core/base/error.h"
#include "sim/guest/host_fd.h"
#include "sim/guest/tracee.h"

namespace mneme::sim::guest {

// By the name of a program: addresses of instructions before which its threads let others run.
using YieldPoints = std::map<std::string, std::vector<uint64_t>>;

struct Command {
  std::string line;                      // for /bin/sh -c
  std::vector<std::string> environment;  // "NAME=value"; nothing is inherited
  std::vector<std::string> mounts;       // absolute paths of the host
  uint64_t descriptors = 1024;           // limit per process
  bool strict = false;                   // an unknown system call ends the run, instead of failing with ENOSYS
  // Receives each line of standard output and standard error, as the trace has it; may be empty.
  std::function<void(std::string_view)> on_output = {};
  YieldPoints yield_points = {};
};

class Sandbox {
 public:
  // `boots`: of the machine, from 1.
  // `files`: see system_files(). `unstopped`: the system calls at which threads do not stop. kUnsupported: the
  // kernel or a container forbids something, or a mount does not exist. Does not suspend.
  static Result<std::unique_ptr<Sandbox>> start(Tracer& tracer, const Command& command, const std::string& host_name,
                                                uint64_t boots, const std::map<std::string, std::string>& files,
                                                std::span<const long> unstopped);
  // Kills all processes, and blocks until they are gone.
  ~Sandbox();

  // The process that will execute the command. It is stopped.
  pid_t process() const { return process_; }
  const HostFd& root() const { return root_; }
  // Call when a process has ended.
  void reap_orphans();

 private:
  Sandbox(Tracer& tracer, pid_t first) : first_(tracer, 0, first) {}
  void reap(int options);

  Tracee first_;
  pid_t process_ = 0;
  HostFd root_;
};

// True if the descriptor with this status is a guest's /dev/console.
bool is_console(const struct stat& status);

}  // namespace mneme::sim::guest
