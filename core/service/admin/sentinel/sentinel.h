// Lets every node answer as a Redis Sentinel, so that clients without cluster support find a live node.
//
// Any node serves any command, so there is nothing to agree on. The master is the leader of the shard with slot 0,
// which saves a hop if there is one shard. While this node cannot reach such a leader, it names itself. All other nodes
// count as replicas and as further Sentinels.
//
// Clients check that a server has the role under which a Sentinel has listed it:
//
//                                     ROLE       INFO and HELLO
//   the master                        master     master
//   another node                      slave      master
//   another node with --sentinel      slave      slave
//   the port of --sentinel (ports.h)  sentinel   sentinel
//
// StackExchange.Redis sends no writes to a node whose INFO says slave, so INFO says that only with --sentinel.
#pragma once

#include "core/service/server/server.h"

namespace mneme::node {

// The master, if INFO and HELLO call this node a replica. A view into the shard map.
std::optional<Endpoint> master_in_info(const Server& server);
// Appends the reply to ROLE.
void put_role(const Server& server, const Client& client, std::string& out);
// The line about the master in INFO on the Sentinel port. Empty if there is no master.
std::string master_summary(const Server& server);

// Publishes each new leader to this node's subscribers of +switch-master. Runs until it is cancelled.
void announce_masters(Server& server);

}  // namespace mneme::node
