// What `mneme cluster status` says about nodes whose password differs from the cluster's.
#pragma once

#include <string>
#include <vector>

#include "cmd/store/cluster_asker.h"

namespace mneme::cmd {

// One message for each kind of problem, with the nodes and what to do.
std::vector<std::string> password_troubles(const Survey& all);

}  // namespace mneme::cmd
