// Finds two things that a guest does to its files without stopping for the simulator, and tells the simulated disk.
//
//   - Writes through a shared mapping: pages of the real file that differ from the simulated ones.
//   - The close of a file that was truncated to size 0, at which ext4 writes the file back. Linux grants a read lease
//     only on a file that nobody has open for writing.
//
// Mirror checks for these whenever the order matters. So does a timer, so that writeback also reaches an idle guest's
// files.
// Nothing here suspends.
#pragma once

#include <map>

#include "sim/guest/host/host_fd.h"
#include "sim/world/machine.h"

namespace mneme::sim::guest {

class UnseenChanges : private fiber::Timer {
 public:
  static constexpr Duration kLookEvery = 2s;  // well below Journal::kCommitAfter

  // `clock` drives the timer. If it is null, the caller must call find_all() every kLookEvery.
  UnseenChanges(env::Clock* clock, FileSystem& file_system);

  // `writable` says that the mapping has PROT_WRITE already. mprotect() can add it to the other mappings later.
  void mapped(const std::shared_ptr<Inode>& inode, const HostFd& real, bool writable);
  void emptied(const std::shared_ptr<Inode>& inode, const HostFd& real);
  void forget(const Inode& inode);
  bool is_mapped(const Inode& inode) const { return mapped_.contains(inode.number); }

  void find_closes();
  void find_writes(const Inode& inode, FileRange range);
  // Also looks at other small files, so that a power loss can leave the state that they have at this sync.
  void find_before_sync(const Inode& inode, FileRange range);
  void find_all();
  // Looks at the mappings for the last time; otherwise a later look would bring back what a power loss has taken.
  void crash();

 private:
  struct Watched {
    std::shared_ptr<Inode> inode;
    HostFd real;            // for reading
    bool writable = false;  // see mapped()
  };
  using WatchedFiles = std::map<uint64_t, Watched>;  // Keyed by Inode::number.

  Watched& watch(WatchedFiles& files, const std::shared_ptr<Inode>& inode, const HostFd& real);
  void keep_timer();

  env::Clock* clock_;
  FileSystem& file_system_;
  WatchedFiles mapped_;
  WatchedFiles emptied_;
};

}  // namespace mneme::sim::guest
