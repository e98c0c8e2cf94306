// Leaves out the commands of log entries that no replica can apply (core/replica/replay_guard.h).
//
// The entry keeps its place and its time. Only the batches of clients are emptied, because other entries change the
// members and slots of shards, and the rest of the cluster depends on that.
#pragma once

#include <optional>

#include "core/raft/types.h"

namespace mneme::node::recover {

// The entry without its commands. Nothing: it is no batch of a client.
std::optional<raft::Entry> without_commands(const raft::Entry& entry);

}  // namespace mneme::node::recover
