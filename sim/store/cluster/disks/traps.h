// The faults that wait for a disk call of a node (faults/disk_faults.cc).
#pragma once

#include <optional>

#include "sim/store/cluster/disks/guarded_disk.h"

namespace mneme::sim {

class DiskTraps {
 public:
  // Returns nullopt to keep waiting. Otherwise the trap has sprung, and the call fails with the error, if there is one.
  using Trap = std::function<std::optional<Result<void>>(uint32_t machine, const DiskCall&)>;

  void lay(Trap trap) { laid_.push_back(std::move(trap)); }

  // The guard for a new process of the machine. This object outlives it.
  GuardedDisk::Guard guard_of_new_process(uint32_t machine) {
    sprung_.erase(machine);
    return [this, machine](const DiskCall& call) -> Result<void> {
      for (auto trap = laid_.begin(); trap != laid_.end(); ++trap) {
        const std::optional<Result<void>> result = (*trap)(machine, call);
        if (!result) continue;
        laid_.erase(trap);
        if (!*result || call.reads_file())
          sprung_.emplace(machine, *result ? Error{ErrorCode::kCorrupt, call.path} : result->error());
        return *result;
      }
      return {};
    };
  }

  // Whether the machine's last process may end with this error and start again: the error is that of a failed call, or
  // an I/O error that names a file which a trap has damaged.
  bool explains(uint32_t machine, const Error& error) const {
    const auto [begin, end] = sprung_.equal_range(machine);
    return std::any_of(begin, end, [&](const auto& entry) {
      const Error& cause = entry.second;
      if (cause.code == ErrorCode::kCorrupt)
        return error.code == ErrorCode::kIo && error.message.contains(cause.message);
      return error.code == cause.code || error.code == ErrorCode::kIo;  // the log reports any failure as kIo
    });
  }

 private:
  std::vector<Trap> laid_;
  // The errors that traps have caused in each machine's last process. Damage is kCorrupt with the path as its message.
  std::multimap<uint32_t, Error> sprung_;
};

}  // namespace mneme::sim
