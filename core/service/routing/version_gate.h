// Keeps commands that nodes of an earlier release cannot execute out of a cluster that still has such nodes.
//
// Every cluster is founded with version 1, because its founders may run different releases. The version rises as soon
// as the meta group's leader knows that all nodes support more. Commands wait for that, so a new cluster takes them.
#pragma once

#include <optional>
#include <string>

#include "core/service/local_node.h"

namespace mneme::node {

// Returns the text of an error if the command must be refused. May suspend until `deadline`.
std::optional<std::string> refusal_for_version(const LocalNode& local, const kv::CommandSpec& spec, kv::Args args,
                                               uint8_t database, Instant deadline);
// For keys of several slots in a transaction. Waits while a new cluster is about to allow them, and returns the text of
// an error if `deadline` passes.
std::optional<std::string> await_cross_shard(const LocalNode& local, Instant deadline);

}  // namespace mneme::node
