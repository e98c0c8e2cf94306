// Makes the flags of `mneme node` from the rows of core/service/admin/config/options.h. node.cc checks them against
// each other, and completes the node's configuration.
#pragma once

#include <CLI/CLI.hpp>
#include <functional>
#include <string>
#include <vector>

#include "core/base/error.h"
#include "core/service/admin/config/options.h"

namespace mneme::cmd {

// Adds a flag for each row. The result owns the arguments, so it must exist while `app` parses; call it afterwards.
[[nodiscard]] std::function<node::NodeFlags()> add_node_options(CLI::App& app);

// Fails with kInvalid if the check of a row fails.
Result<void> check_node_options(const node::Config& config);

// A gap in a list of nodes is the sign of an unset variable, as in $N1,$N2,$N3. The rest would found a smaller cluster.
[[nodiscard]] bool has_empty_entry(const std::vector<std::string>& list);

}  // namespace mneme::cmd
