// All communication of this node with the other nodes of its cluster.
//
// Peers creates the parts, and gives each incoming connection and frame to the part that it is for. Other code uses the
// parts directly: peers.liveness.silent_for(node).
//
//   handshakes    proves the cluster secret on each new connection
//   joining       lets new nodes join
//   directory     finds other nodes in the shard map
//   liveness      knows which of them are alive
//   sickness      finds out how this node is sick, and hand_over gives its leaderships to healthier nodes
//   connections   keeps a connection to each neighbour, over which these parts send:
//     map_gossip    pings, with the ends of logs for rollback_watch, and the shard map
//     forwarding    clients' batches, to the leaders of their groups
//     broadcast     questions to all nodes
//     raft          Raft messages
//     snapshots     checkpoints, for replicas that lag far behind
#pragma once

#include <functional>
#include <string>

#include "core/transport/broadcast.h"
#include "core/transport/connections.h"
#include "core/transport/directory.h"
#include "core/transport/forwarding.h"
#include "core/transport/handshakes.h"
#include "core/transport/joining.h"
#include "core/transport/liveness.h"
#include "core/transport/map_gossip.h"
#include "core/transport/raft_transport.h"
#include "core/transport/snapshots.h"

namespace mneme::node {

// Takes what other nodes send to this node's service for clients. No function suspends; an error ends the connection.
struct PeerServices {
  using Take = std::function<Result<void>(NodeId from, std::string_view body)>;
  Take take_wait;
  Take take_wait_notice;
  Broadcast::Respond respond;
};

class Peers {
 public:
  // All references outlive the Peers. `memory_flags`: see MapGossip.
  Peers(Env& env, const Config& config, const Identity& identity, MapCache& map, replica::ReplicaTable& replicas,
        replica::Storage& storage, Admit admit, std::function<uint8_t()> memory_flags)
      : liveness(env, config),
        directory(env, config, identity, map, replicas),
        handshakes(env, config),
        connections(env, config, identity, map, directory, handshakes, liveness, replicas),
        joining(env, config, identity, map, handshakes, std::move(admit)),
        rollback_watch(env),
        sickness(env, config, identity, map, connections, liveness, storage),
        hand_over(env, config, liveness, sickness, replicas),
        map_gossip(env, config, identity, map, connections, liveness, rollback_watch, sickness, hand_over, replicas,
                   std::move(memory_flags)),
        forwarding(env, config, connections, liveness, replicas),
        broadcast(env, config, identity, map, connections, liveness),
        snapshots(env, config, connections, liveness, replicas, storage),
        raft(env, config, connections, snapshots, replicas),
        env_(env),
        identity_(identity),
        observer_(config.observer) {}

  // Starts the fibers. `scope` must be the one in which serve() runs.
  void start(fiber::Scope& scope);
  // The node has opened its replicas. Before, it drops all frames but questions, and admits no nodes.
  void open() { open_ = true; }
  // Serves an incoming connection of another node until it ends. `first`: the bytes already read from it. Calls
  // `proven` when the other node has proven the cluster secret. Suspends.
  void serve(env::Stream& stream, std::string first, const PeerServices& services, const std::function<void()>& proven);

  // The parts, each after those that it uses.
  Liveness liveness;
  Directory directory;
  Handshakes handshakes;
  Connections connections;
  Joining joining;
  RollbackWatch rollback_watch;
  Sickness sickness;
  HandOver hand_over;
  MapGossip map_gossip;
  Forwarding forwarding;
  Broadcast broadcast;
  Snapshots snapshots;
  RaftTransport raft;

 private:
  protocol::Answer judge(const protocol::Hello& hello);
  Result<void> serve_control(env::Stream& stream, const Handshakes::Accepted& peer, const PeerServices& services);

  Env& env_;
  const Identity& identity_;
  replica::Observer* observer_;  // may be null
  bool open_ = false;
};

}  // namespace mneme::node
