// Lets every node answer as a Redis Sentinel, so that clients without cluster support find a live node.
//
// Any node serves any command, so there is nothing to agree on. The master is the leader of the shard with slot 0,
// which saves a hop if there is one shard. While this node cannot reach such a leader, it names itself. All other nodes
// count as replicas and as further Sentinels.
#pragma once

#include "core/service/server.h"

namespace mneme::node {

// Tells this node's subscribers of +switch-master of each new leader. Runs until it is cancelled.
void announce_masters(Server& server);

}  // namespace mneme::node
