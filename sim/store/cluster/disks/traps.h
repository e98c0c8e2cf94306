// The faults that wait for a disk call of a node (faults.cc in this folder).
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "sim/store/cluster/disks/guarded_disk.h"

namespace mneme::sim {

class DiskTraps {
 public:
  // Nothing: the trap waits on. Otherwise it has sprung, and the call fails with the error, if there is one.
  using Trap = std::function<std::optional<Result<void>>(uint32_t machine, const DiskCall&)>;

  void lay(Trap trap) { laid_.push_back(std::move(trap)); }
  // The guard for a new process of the machine. This object outlives it.
  GuardedDisk::Guard guard_of_new_process(uint32_t machine);
  // Whether the machine's last process may end with this error and start again: the error is that of a failed call, or
  // an I/O error that names a file which a trap has damaged.
  bool explains(uint32_t machine, const Error& error) const;

 private:
  std::vector<Trap> laid_;
  std::multimap<uint32_t, Error> sprung_;  // by machine, for its last process; a path as the message stands for damage
};

}  // namespace mneme::sim
