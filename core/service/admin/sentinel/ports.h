// The port of --sentinel: which commands it serves, and how nodes learn each other's ports.
//
// Clients add the reply of SENTINEL SENTINELS to their list of Sentinels, so on this port the reply must name the same
// ports of the other nodes. The shard map does not have them, so each node with such a port asks its peers. An answer
// is the node's id (u64), and then HOST:PORT or nothing.
#pragma once

#include "core/service/server/server.h"

namespace mneme::node {

inline constexpr char kSentinelPortRequest = 'W';

// The text of an error reply, if the Sentinel port does not serve the command.
std::optional<std::string> refusal_on_sentinel_port(const kv::CommandSpec& spec);

// Keeps Server::sentinel_ports up to date. Runs until it is cancelled.
void follow_sentinel_ports(Server& server);
std::string answer_about_sentinel_port(const Server& server);

}  // namespace mneme::node
