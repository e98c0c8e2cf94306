// Finds out from the files' names and headers which segments make up a log. Changes nothing.
//
// Each header names the segment before it, so the chain is followed backwards from the last segment that was begun. A
// segment that is missing, too short or without a valid header breaks the chain. The log then consists of the oldest
// unbroken part, and a repair must give up the rest:
//
//   files   3  4  (5 is missing)  6  7  (8 was never begun)
//   chain   segments 3 and 4, void 6 and 7, never begun 8, gap "wal/wal-...5 is missing"
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "core/env/disk.h"
#include "core/wal/anchor.h"
#include "core/wal/format.h"

namespace mneme::wal {

struct Chain {
  struct Segment {
    uint64_t number = 0;
    uint64_t file_bytes = 0;
    DecodedSegmentHeader decoded;
    uint64_t limit = 0;  // where the last frame must end: the cut, if a repair names one in this segment
  };

  std::vector<Segment> segments;    // ascending; each has a valid header
  uint64_t never_begun = 0;         // the last file, if it was only created; 0: there is none
  bool ends_in_spare = false;       // File `never_begun` has no header, so not even a repair can have emptied it.
  std::vector<uint64_t> void_ones;  // given up by a repair, or to be given up because of the gap
  uint64_t last_begun = 0;          // the highest number of a segment that was begun, even if it is missing; 0: none
  uint64_t log_id = 0;              // 0: no file has one
  // Two messages that begin with a file's path.
  std::string gap;           // why the log does not continue after `segments`; empty: it ends there
  std::string before_first;  // why no segment precedes `segments`; harmless if no group needs its entries
};

// For `trust_tail`, see was_begun() in replay.h. Fails with kInvalid if a file belongs to another node, kCorrupt if
// files of two logs are mixed, and kUnsupported if a newer release wrote a segment. Suspends.
Result<Chain> find_chain(env::Disk& disk, const std::string& directory, const Identity& identity,
                         const std::optional<Anchor>& anchor, bool trust_tail);

}  // namespace mneme::wal
