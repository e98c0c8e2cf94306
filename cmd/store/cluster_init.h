// mneme cluster init: waits until a cluster is complete, and describes it.
//
// A cluster is complete when every node answers and has finished joining, and every shard has a leader and its voters.
// A shard needs as many voters as the cluster wants replicas, but no more than there are nodes that may get replicas.
#pragma once

#include <string_view>

#include "cmd/store/cluster_asker.h"

namespace mneme::cmd {

// Prints the result, and returns the exit code. `timeout_text` is `timeout` as the user wrote it. Suspends.
int wait_until_complete(Asker& asker, Duration timeout, std::string_view timeout_text, bool as_json);

}  // namespace mneme::cmd
