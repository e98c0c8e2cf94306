// Checks what the nodes of a cluster at rest say about it: to clients (CLUSTER SLOTS, MOVED and the like) and to
// operators (MNEME.MAP, MNEME.STATUS, INFO). The truth is the shard map as the meta group's log gives it.
#pragma once

#include "sim/store/clients/player.h"

namespace mneme::sim {

// Asks the machine's node until its answers agree with `map`, which may change meanwhile. Suspends. The error names the
// last answer that did not.
Result<void> audit_view(KvPlayer& player, uint32_t machine, NodeId node, const shard::Map& map);

}  // namespace mneme::sim
