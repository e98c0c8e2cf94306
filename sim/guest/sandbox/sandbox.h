// The namespaces in which the processes of one machine live, from its start to its next crash.
//
// A guest has its own users, process ids, mounts, network, IPC and host name. It runs as user 1000 without
// capabilities, in a container as the root of these namespaces, and in a Workplace as the simulator's user. It may
// read those mounted files that this user may read. sandbox/root.h lists the files that it sees.
//
// The first process of the namespaces only starts commands. Usually it is process 1, and reaps orphans. If the command
// is process 1, as in a container, the first process stays outside of the guest's process ids. Linux kills all
// processes when the simulator dies; the mounts vanish with them.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "core/base/error.h"
#include "sim/guest/command.h"
#include "sim/guest/host/host_fd.h"
#include "sim/guest/host/tracee.h"

namespace mneme::sim::guest {

class Sandbox {
 public:
  // `boots`: of the machine, from 1.
  // `files`: see system_files(). `unstopped`: the system calls at which threads do not stop. kUnsupported: the
  // kernel or a container forbids something, or a mount does not exist. Does not suspend.
  static Result<std::unique_ptr<Sandbox>> start(Tracer& tracer, const Command& command, const std::string& host_name,
                                                uint64_t boots, const std::map<std::string, std::string>& files,
                                                std::span<const long> unstopped);
  // Kills all processes. The caller waits for those that it has resumed.
  ~Sandbox();

  // The process that will execute the command. It is stopped.
  pid_t process() const { return process_; }
  const HostFd& root() const { return root_; }
  // The device of a folder, by its path in the guest.
  dev_t device_of(const std::string& folder) const;
  // Those that show the host's files in a Workplace, and keep the changes.
  const std::set<dev_t>& private_devices() const { return private_devices_; }
  // Returns another such process, which will lead a session of its own.
  pid_t add_process(const Errand& errand);
  // Kills such a process, and those that are still in its group.
  static void kill_group(pid_t id);
  // Call when a process has ended.
  void reap_orphans();

 private:
  Sandbox(Tracer& tracer, pid_t first, bool is_init) : first_(tracer, 0, first), is_init_(is_init) {}
  void reap(int options);

  Tracee first_;
  const bool is_init_;  // first_ is process 1
  pid_t process_ = 0;
  HostFd process_handle_;  // a pidfd
  HostFd root_;
  std::set<dev_t> private_devices_;
  HostFd channel_;  // to the first process
};

// The owner of a file or process, as the guest's namespace shows it.
uid_t user_in_guest(const Command& command, uid_t of_host);
gid_t group_in_guest(const Command& command, gid_t of_host);

// True if the descriptor with this status is a guest's /dev/console.
bool is_console(const struct stat& status);

// Opens a regular file for reading, and follows no link out of `root`. None: there is no such file.
HostFd open_regular_file(const HostFd& root, const std::string& path);

}  // namespace mneme::sim::guest
