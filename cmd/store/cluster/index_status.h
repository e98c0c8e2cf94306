// What `mneme cluster status` says about search indexes that cannot answer.
#pragma once

#include <string>
#include <vector>

#include "cmd/store/cluster_asker.h"

namespace mneme::cmd {

// A line for each index that some node builds; empty if there is none.
std::string index_builds_text(const Survey& all);
// A sentence for each index that does not fit into some node, or whose build has ended one.
std::vector<std::string> index_troubles(const Survey& all);
// A sentence for each node whose room for indexes is nearly full.
std::vector<std::string> index_warnings(const Survey& all);

}  // namespace mneme::cmd
