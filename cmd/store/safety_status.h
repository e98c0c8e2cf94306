// What `mneme cluster status` says about the loss of a rack, and about the last backup. `map`: the reply to MNEME.MAP.
#pragma once

#include <string>

#include "cmd/store/cluster_asker.h"

namespace mneme::cmd {

// For each rack: name, nodes, and stopped_shards, which have no majority without it. The shard map counts as a shard.
Json racks_of(const Json& map);

// Whole lines.
std::string safety_text(const Json& map);

}  // namespace mneme::cmd
