// Describes a segment file as text, for `mneme inspect wal PATH`:
//
//      offset   sequence     synced   group  what
//        1024          1          0       -  summary of 0 records, 512 bytes
//        1536          2          1       -  frame of 5 records, 2048 bytes
//                                         1  term 3, vote 2
//                                         1  entry 1 of term 2, noop, 0 bytes
#pragma once

#include <functional>
#include <string>
#include <string_view>

#include "core/env/disk.h"

namespace mneme::wal {

// Calls `line` for the segment header, each frame and each record, then for the position where reading stops, the
// reason, and the frames behind it. Describes any content; returns only errors of the disk. Never writes. Suspends.
//
// Looks at this segment only, so it does not notice missing segments. Also describes a file of the anchor.
Result<void> inspect(env::Disk& disk, const std::string& path, const std::function<void(std::string_view)>& line);

}  // namespace mneme::wal
