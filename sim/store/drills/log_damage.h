// Damages the write-ahead log in the directory `wal`, in any combination that the log promises to notice:
//
//   - Sectors get a flipped bit, garbage or the bytes of other sectors, or cannot be read. They become zeros only if
//     the anchor names the last frame, because zeros over a newer frame equal a torn write.
//   - Files are missing or have lost their end.
//   - Both copies of the anchor are gone. Then further damage must leave a trace in the segments.
//   - An operator's mistake: a file is that of another log, or far too large.
//   - Files that are no part of the log appear beside it.
#pragma once

#include "sim/store/cluster/disks/image.h"
#include "sim/store/cluster/disks/tool_machine.h"

namespace mneme::sim {

struct LogDamage {
  // The state of the log, from the caller.
  struct Target {
    bool has_peers = false;
    bool is_end_anchored = false;
    const DiskImage& foreign;  // the files of another log; may be empty
  };

  // Cuts the power, and adds damage.
  void strike(ToolMachine& machine, const Target& log);

  std::optional<DiskImage> intact;  // the files before the first strike
  bool may_lose_frames = false;     // more is damaged than one of two copies
  bool lacks_anchor = false;
  bool has_wrong_file = false;  // an operator's mistake
};

}  // namespace mneme::sim
