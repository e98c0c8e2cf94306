// What `mneme cluster status` says about the loss of a rack, and about the last backup.
#pragma once

#include <string>

#include "cmd/store/cluster_asker.h"

namespace mneme::cmd {

// For each rack: name, nodes, and stopped_shards. These are the shards that have no majority without the rack and the
// nodes that do not answer. The shard map counts as a shard.
Json racks_of(const Survey& all);

// The text ends with a newline.
std::string safety_text(const Survey& all);

}  // namespace mneme::cmd
