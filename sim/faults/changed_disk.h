// Finds the disk whose states matter at a crash point.
#pragma once

#include "sim/faults/fault.h"
#include "sim/world/machine.h"

namespace mneme::sim {

// Returns the disk of the crash's server, unless the cue is a change in a folder "../NAME" that lies on another
// machine's disk (sim/guest/volumes/shared_volumes.h). Then returns that disk.
inline DiskState& changed_disk(World& world, uint32_t server, const std::optional<Cue>& cue) {
  const auto has_folder = [&](uint32_t machine) {
    const std::shared_ptr<Inode> beside = world.machine(machine).disk().tree().find("..");
    return cue && beside && std::ranges::any_of(beside->entries, [&](const auto& entry) {
             return (cue->path + '/').starts_with("../" + without_numbers(entry.first) + '/');
           });
  };
  for (uint32_t other = 1; other <= world.machine_count() && !has_folder(server); ++other)
    if (has_folder(other)) return world.machine(other).disk();
  return world.machine(server).disk();
}

}  // namespace mneme::sim
