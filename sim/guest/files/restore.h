// Writes the tree of a simulated disk as real files, at the start of a guest's machine.
#pragma once

#include <map>

#include "sim/guest/files/mirror.h"

namespace mneme::sim::guest {

// `data`: a directory that no guest uses yet. Of the files that it has, those stay that the tree has never adopted.
// Returns the files of the tree, and `data` itself, by their real numbers.
std::map<ino_t, Mirror::File> restore(const DiskTree& tree, const HostFd& data);

}  // namespace mneme::sim::guest
