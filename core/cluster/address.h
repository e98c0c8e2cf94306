// The address that a node tells clients and other nodes.
//
// A node may listen on all addresses of its machine (0.0.0.0 or ::). Others cannot connect to such an unspecified
// address, so the shard map never has one.
#pragma once

#include "core/cluster/config.h"
#include "core/shard/types.h"
#include "core/store/ids.h"

namespace mneme::node {

// True for "all addresses of this machine", in every notation.
[[nodiscard]] bool is_unspecified(const env::Address& address);
// True if only processes on the same machine can use the address.
[[nodiscard]] bool is_loopback(const env::Address& address);

// The address by the configuration: Config::advertise; else the node's address in Config::cluster; else the address
// that it listens on, with 127.0.0.1 in place of an unspecified host.
[[nodiscard]] std::string configured_address(const Config& config, NodeId self);

// The addresses of other nodes that the configuration has: those of Config::join, cluster and founders, in order.
[[nodiscard]] std::vector<env::Address> other_addresses(const Config& config, NodeId self);

// The address that the shard map should have for this node. `own`: its present entry. The address in the entry stays
// unless the operator gives another (Config::advertise, or Config::cluster with the port that the node listens on), or
// it is unusable, or the node is `alone` in its cluster.
[[nodiscard]] std::string wanted_address(const Config& config, const shard::Node& own, bool alone);

}  // namespace mneme::node
