// What `mneme cluster status` says about a restore or an import that has not ended.
#pragma once

#include <string>
#include <vector>

#include "cmd/store/cluster_asker.h"

namespace mneme::cmd {

// Adds one message for all shards, with the remedies.
void add_restore_trouble(const Survey& all, std::vector<std::string>& out);
void add_import_trouble(const Survey& all, std::vector<std::string>& out);

}  // namespace mneme::cmd
