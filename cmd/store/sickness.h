// Finds nodes that run but are sick, for `mneme cluster status` and the status page. docs/store/MONITORING.md lists the
// states.
#pragma once

#include <string>
#include <vector>

#include "cmd/store/cluster_asker.h"

namespace mneme::cmd {

struct Sickness {
  std::string state;  // such as "disk_full"; scripts depend on these names
  uint64_t node = 0;
  uint64_t peer = 0;     // For a broken link, its other end; otherwise 0.
  uint64_t group = 0;    // Set if only one replica is sick; otherwise 0.
  std::string sentence;  // The message for operators, with the remedy.
};

std::vector<Sickness> sicknesses(const Survey& all);

// A message for each folder with the files of a replica that differed (core/replica/set_aside.h).
std::vector<std::string> set_aside_notes(const Survey& all);

// Has state and node, and peer and group unless they are 0.
Json to_json(const Sickness& sickness);

}  // namespace mneme::cmd
