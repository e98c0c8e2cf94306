// Writes the simulated disks of a stopped run as real files, for the user's own tools.
//
// Machine r1 gets the folder r1, with the files as its programs see them. Holes, links and modes stay. A guest's /var
// becomes r1.var. Of a container's image, the disk has only those files that were changed.
#pragma once

#include <string>

#include "core/base/error.h"
#include "sim/run/inspector.h"
#include "sim/world/world.h"

namespace mneme::cmd {

// kInvalid: the folder has files, which an export would mix with its own.
Result<void> check_export_folder(const std::string& folder);

// Returns a line for each machine that has files. kIo: something cannot be written.
Result<std::string> export_disks(sim::World& world, const std::string& folder);

// The same for the processes of stock programs, into FOLDER/NAME.processes.
Result<std::string> export_processes(sim::World& world, const sim::Inspector& inspector, const std::string& folder);

}  // namespace mneme::cmd
