#include "sim/store/cluster/disks/traps.h"

#include <algorithm>

namespace mneme::sim {

GuardedDisk::Guard DiskTraps::guard_of_new_process(uint32_t machine) {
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

bool DiskTraps::explains(uint32_t machine, const Error& error) const {
  const auto [begin, end] = sprung_.equal_range(machine);
  return std::any_of(begin, end, [&](const auto& entry) {
    const Error& cause = entry.second;
    if (cause.code == ErrorCode::kCorrupt) return error.code == ErrorCode::kIo && error.message.contains(cause.message);
    return error.code == cause.code || error.code == ErrorCode::kIo;  // the log reports any failure as kIo
  });
}

}  // namespace mneme::sim
