// Keeps a guest's directory /data and the simulated disk of its machine alike.
//
// Guests work on real files in a tmpfs, so that mmap and locks need no simulation. Each change is also made on the
// simulated disk, which answers reads and supplies latency, errors, and what a power loss leaves
// (sim/world/disk_state.h). At each start of the machine, the real files are written anew from that disk. So a mapping
// shows damage of the disk only after a restart, as if its pages were never evicted. Modes, owners and times do not
// survive a restart.
//
// Paths are those of env::Disk. Results are those of system calls: -errno after an error. Functions that change
// something suspend, and the caller holds a Lock, except for sync() and mapped().
#pragma once

#include <map>
#include <optional>

#include "core/fiber/sync.h"
#include "sim/guest/host_fd.h"
#include "sim/world/machine.h"

namespace mneme::sim::guest {

class Mirror {
 public:
  // Writes the real files. `root`: the guest's root directory.
  Mirror(Env& env, Machine& machine, const HostFd& root);
  ~Mirror();

  // Keeps other threads from changing files between the simulated and the real half of a change.
  class Lock {
   public:
    explicit Lock(Mirror& mirror) : free_(mirror.free_) { free_.acquire(); }
    ~Lock() { free_.release(); }

   private:
    fiber::Semaphore& free_;
  };

  // True for the regular files and directories in /data.
  bool has(const struct stat& status) const;
  // Nothing: the file is not in /data, or has no name any more.
  std::optional<std::string> path_of(const HostFd& file) const;

  // Call when the guest has made a real directory, or has opened a real file that may be new. If the disk is full,
  // removes the new one again and fails.
  int64_t created(const std::string& path, bool directory);
  // Call when the guest has renamed or removed the real file.
  void renamed(const std::string& from, const std::string& to);
  void removed(const std::string& path);
  // The guest can now write to the file through memory. Changed pages become writes at each sync and crash.
  void mapped(const HostFd& file);

  // Suspends; the caller holds a Lock.
  int64_t read(const HostFd& file, uint64_t offset, std::span<uint8_t> into);
  // These change both the simulated and the real file.
  int64_t write(const HostFd& file, uint64_t offset, std::string_view bytes);
  int64_t truncate(const HostFd& file, uint64_t size);
  int64_t sync(const HostFd& file);
  int64_t sync_all(bool only_mapped);

 private:
  struct File {
    std::unique_ptr<env::File> simulated;
    std::shared_ptr<Inode> inode;
    HostFd mapped = {};  // to read the real file; none: it has no writable shared mapping
  };
  std::shared_ptr<File> find(const HostFd& file);
  void forget(const std::string& path);
  void collect_mapped(File& file);
  int64_t sync(File& file);

  Env& env_;
  Machine& machine_;
  const HostFd data_;
  const dev_t device_;
  std::map<ino_t, std::shared_ptr<File>> files_;  // in use; a tmpfs numbers its files in the order of their creation
  fiber::Semaphore free_;
};

}  // namespace mneme::sim::guest
