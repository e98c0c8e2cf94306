// Tries the limits that decide replies, such as those of a reply's size, a command's work and a session's age.
//
// At their real values these limits cost seconds of CPU time or an hour of waiting, and with lower values the workloads
// would get wrong replies. So the audit starts one more node, a cluster of its own with the values of
// with_reply_limits() (plan/limits.h) and a tiny budget of memory. No fault strikes that node.
#pragma once

#include <span>
#include <string_view>

#include "sim/store/clients/player.h"

namespace mneme::sim {

// Runs the node in the calling process, on its disk. `tuning`: of the run's cluster. Suspends. The error says which
// limit does not hold.
Result<void> audit_small_node(Env& own, const env::Address& address, const Tuning& tuning, KvPlayer& player);

// The parts of that audit. Each begins with a node that has no keys.
std::span<const std::string_view> small_node_transcripts();
Result<void> audit_library(Env& env, const env::Address& node);

// Runs a node in the calling process, and calls `check` when the node has founded its cluster. Suspends.
using NodeCheck = std::function<Result<void>(Env&, const env::Address& node)>;
Result<void> with_single_node(Env& own, Tuning tuning, const node::Config& config, KvPlayer& player,
                              const NodeCheck& check);
// Plays a transcript once, with {s} for ~.
Result<void> play_at(Env& env, const env::Address& node, std::string_view lines, size_t pipeline = 1);

}  // namespace mneme::sim
