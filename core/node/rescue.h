// Gets a snapshot for each replica that is halted before a fatal entry (core/replica/replay_guard.h).
//
// Raft sends none, because the replica has the entry in its log. So its node asks all nodes. If the group's leader has
// applied the entry, it takes a checkpoint, and sends that when it is asked the next time.
//
//   question   kRescueQuestion, group u64, the halted replica's id u64, the entry's index u64
//   on answer     empty
#pragma once

#include <string>

#include "core/service/local_node.h"

namespace mneme::node {

inline constexpr char kRescueQuestion = 'H';

// The fiber that asks. Returns when no replica is halted, because a replica halts only at a start.
void rescue_halted_replicas(const LocalNode& local);

// kCorrupt: the question is malformed. Does not suspend.
Result<std::string> answer_halted_replica(const LocalNode& local, std::string_view question);

}  // namespace mneme::node
