// Writes the simulated disks of a stopped run as real files, for the user's own tools.
//
// Machine r1 gets the folder r1, with the files as its programs see them. Holes, links and modes stay. A guest's /var
// becomes r1.var. For a container, the disk has only those files of the image that were changed.
#pragma once

#include <string>

#include "core/base/error.h"
#include "sim/run/inspector.h"
#include "sim/world/world.h"

namespace mneme::cmd {

// Fails with kInvalid unless the folder is new or empty, because an export would mix its files with others.
Result<void> check_export_folder(const std::string& folder);

// Returns a line of text for each machine that has files. Fails with kIo if a file cannot be written.
Result<std::string> export_disks(sim::World& world, const std::string& folder);

// Like export_disks(), but writes core files of the stock programs' processes, into FOLDER/NAME.processes.
Result<std::string> export_processes(sim::World& world, const sim::Inspector& inspector, const std::string& folder);

}  // namespace mneme::cmd
