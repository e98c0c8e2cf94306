// Keeps the commands that nodes of the last release cannot execute out of a cluster that still has such nodes.
#pragma once

#include <optional>
#include <string>

#include "core/service/local_node.h"

namespace mneme::node {

// Returns the text of an error if the command must be refused. If no node is known to hold the cluster version back,
// suspends until it has risen, or until `deadline`.
std::optional<std::string> refusal_for_version(const LocalNode& local, const kv::CommandSpec& spec, kv::Args args,
                                               Instant deadline);

}  // namespace mneme::node
