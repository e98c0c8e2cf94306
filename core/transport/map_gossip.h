// Sends a ping to each neighbour in each heartbeat interval, and distributes the shard map.
//
// A ping shows that the node is alive, which version of the shard map it has, whether it has room for writes, which
// cluster version it supports, where its log ends (rollback_watch.h), its revision of the users, and how it is sick
// (sickness.h). A peer whose map is older gets the changes, or the whole map.
//
// The leader of the meta group sends each change of the map to all its neighbours. Any other node helps only a peer
// whose map is still old after a second (MapCache::settled_version()). Otherwise, in a large cluster, all nodes would
// send their neighbours what the leader is about to send them.
#pragma once

#include <functional>
#include <map>
#include <vector>

#include "core/cluster/map_cache.h"
#include "core/transport/connections.h"
#include "core/transport/hand_over.h"
#include "core/transport/rollback_watch.h"

namespace mneme::node {

class MapGossip {
 public:
  // All references outlive the MapGossip. `memory_flags` returns those of this node (core/service/clients/memory.h).
  MapGossip(Env& env, const Config& config, const Identity& identity, MapCache& map, Connections& connections,
            Liveness& liveness, RollbackWatch& rollback_watch, Sickness& sickness, HandOver& hand_over,
            replica::ReplicaTable& replicas, std::function<uint8_t()> memory_flags);

  // The fiber that sends. Runs until cancelled.
  Result<void> run();

  // Each takes the body of a frame from another node. kCorrupt, kUnsupported, kTooLarge: it is malformed.
  void take_version(NodeId from, std::string_view ping);  // instead of take_ping(), while the node starts
  Result<void> take_ping(NodeId from, std::string_view body);
  Result<void> take_map(std::string_view body);
  Result<void> take_change(std::string_view body);

  // The memory flags in the node's last ping; 0 for a silent node.
  uint8_t memory_flags_of(NodeId node) const;
  // True if the last ping of any node had memory flags.
  bool hears_of_full_node() const { return !full_nodes_.empty(); }

 private:
  // What another node's pings have told, and what was sent to it.
  struct Peer {
    uint64_t process_id = 0;   // random id of the node's process; 0: no ping yet
    uint8_t memory_flags = 0;  // in its last ping
    bool is_silent = false;    // ReplicaTable::fell_silent() was called since its last ping
    uint64_t connection = 0;   // Link::made of the connection that `map_version` is about
    // The version of the map that the peer has, or will have when everything sent to it has arrived. A change can be
    // lost only with the connection; then this is 0 until the next ping of the peer.
    uint64_t map_version = 0;
    Instant map_sent_at;
  };

  Peer& peer_of(const Connections::Link& link);
  void review_loads();
  void ping(Connections::Link& link);
  void send_map(Connections::Link& link, Peer& peer);
  void offer_map(Connections::Link& link);

  Env& env_;
  const Config& config_;
  const Identity& identity_;
  MapCache& map_;
  Connections& connections_;
  Liveness& liveness_;
  RollbackWatch& rollback_watch_;
  Sickness& sickness_;
  HandOver& hand_over_;
  replica::ReplicaTable& replicas_;
  std::function<uint8_t()> memory_flags_;
  const uint64_t process_id_;  // random id of this process; in pings, so that peers notice a restart
  std::map<NodeId, Peer> peers_;
  std::vector<NodeId> full_nodes_;  // nodes whose last ping had memory flags
  bool wants_whole_map_ = false;    // a map change did not fit: pings ask for the whole map
  uint64_t spread_version_ = 0;     // map version that this node, as meta group leader, has sent to all
};

}  // namespace mneme::node
