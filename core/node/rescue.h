// Gets a snapshot for each replica that is halted before a fatal entry (core/replica/replay_guard.h).
//
// Raft sends none, because the replica has the entry in its log. So the replica's node asks all nodes. If the group's
// leader has applied the entry, it takes a checkpoint, and sends that when it is asked the next time.
//
//   request   kRescueRequest, group u64, the halted replica's id u64, the entry's index u64
//   answer    empty
#pragma once

#include <string>

#include "core/service/local_node.h"

namespace mneme::node {

inline constexpr char kRescueRequest = 'H';

// The fiber that sends the requests. Returns when no replica is halted, because replicas halt only when the node
// starts.
void rescue_halted_replicas(const LocalNode& local);

// Fails with kCorrupt if the request is malformed. Does not suspend.
Result<std::string> answer_halted_replica(const LocalNode& local, std::string_view request);

}  // namespace mneme::node
