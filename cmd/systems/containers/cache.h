// The folder $XDG_CACHE_HOME/mneme, which can be deleted while no simulation runs.
#pragma once

#include <filesystem>

#include "sim/guest/launch/scenario.h"

namespace mneme::cmd {

// Creates the subfolder `name` of the cache, and returns its absolute path.
Result<std::filesystem::path> cache_folder(std::string_view name);

// Returns Scenario::kept_disks for a Compose file. The name is a hash of all that a first start can depend on: this
// program, the host, the services, their images, and the files of the host that they mount.
std::string path_of_kept_disks(const sim::guest::Scenario& scenario);

}  // namespace mneme::cmd
