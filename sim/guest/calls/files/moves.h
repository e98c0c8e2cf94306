// Renames that the host would allow, but the overlays of a Workplace refuse with EXDEV: from one overlay to another,
// and of a directory of the host. The simulator copies the files, and removes the originals.
//
// No thread runs meanwhile, so the move looks atomic. But the files get new inode numbers, and open descriptors still
// refer to the originals.
#pragma once

#include "sim/guest/calls/files/paths.h"

namespace mneme::sim::guest {

// Returns 0 or the error, as renameat2() does with these flags.
int64_t move_by_copying(PrivateFiles& files, const DirectoryEntry& from, const DirectoryEntry& to, int flags);

}  // namespace mneme::sim::guest
