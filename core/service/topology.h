// Shows the cluster to Redis clients: replies to CLUSTER SLOTS, SHARDS, NODES, INFO and MYID, and targets of MOVED.
//
// Pure functions of the shard map and of the nodes that this node considers alive. Formats are those of Redis 7.2
// (redis.io/commands, "cluster-nodes" and its neighbours; checked against a server).
//
// In Redis a node owns slots; here a shard does. So each node is shown as the master of the slots whose shards it
// leads, according to the map. A node that leads no shard is shown as a master without slots.
//
// A slot's leader may be unknown, for example right after a split, or have no address that clients can use. Then a live
// voter is shown instead, and forwards the commands that it gets: for a slot without a node, redis-py refuses all
// commands until something else makes it reload the slot map. MOVED names leaders only, because they have reported
// their leadership to the map themselves.
//
// A node that seems dead is shown as such ("fail?", PFAIL in Redis). This is one node's view and moves no slots.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "core/shard/map.h"
#include "core/store/ids.h"

namespace mneme::node {

struct Topology {
  const shard::Map& map;
  NodeId self;
  std::function<bool(NodeId)> alive;  // not called for `self`
  // True: followers answer reads as the leader does, so SLOTS and SHARDS list live voters as replicas. NODES never
  // does, because a node is either master or replica there.
  bool replicas = false;
};

// The host has no brackets if it is an IPv6 address, as in Redis; clients split at the last colon.
struct Endpoint {
  std::string_view host;
  uint16_t port = 0;
};
// Nothing if clients cannot use the address, or if it would break a line of CLUSTER NODES.
[[nodiscard]] std::optional<Endpoint> endpoint_of(std::string_view address);

// 40 hexadecimal digits, as Redis names nodes. The random incarnation comes first, because people often see only the
// beginning.
[[nodiscard]] std::string cluster_node_id(NodeId node, Incarnation incarnation);

// The node that clients are shown as the master of the shard's slots. If none is shown: the shard's leader, which may
// be 0.
[[nodiscard]] NodeId master_of(const Topology& topology, const shard::Shard& shard);

// Each appends one canonical reply.
void put_cluster_slots(const Topology& topology, std::string& out);
void put_cluster_shards(const Topology& topology, std::string& out);
void put_cluster_nodes(const Topology& topology, std::string& out);
void put_cluster_info(const Topology& topology, std::string& out);

// The text of an error, "MOVED 12182 host:port". Nothing if the slot's leader is unknown.
[[nodiscard]] std::optional<std::string> moved_text(const Topology& topology, uint16_t slot);

}  // namespace mneme::node
