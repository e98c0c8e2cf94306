// What `mneme cluster status` says about search indexes that cannot answer.
#pragma once

#include <string>
#include <vector>

#include "cmd/store/cluster_asker.h"

namespace mneme::cmd {

// A line for each index that some node builds; empty if there is none.
std::string index_builds_text(const Survey& all);
// A message for each index that does not fit into some node's memory, or during whose build a node has died.
std::vector<std::string> index_troubles(const Survey& all);
// A message for each node whose memory for indexes is nearly full.
std::vector<std::string> index_warnings(const Survey& all);

}  // namespace mneme::cmd
