// Keeps a control connection to each neighbour, and gives the frames of incoming ones to their receiver.
//
// All messages to a neighbour travel on one connection, which this node opens: Raft messages of all groups, forwarded
// requests and their replies, pings and the shard map. The neighbour answers on the connection that it has opened
// itself, because a connection carries messages in one direction only. A snapshot has a bulk connection of its own.
//
//   if (Outbox* outbox = connections.outbox(node)) outbox->put(FrameType::kRaft, [&](std::string& out) { ... });
//
// Without a connection, or with a full outbox, the message is lost, which senders expect. Messages travel only on
// connections whose handshake has named the receiver's cluster, so a founder connects again when it has founded.
//
// A message to or from a node makes it a neighbour, too. In a large cluster, a node that directory.h does not name as
// one stops being a neighbour a minute after its last message. What is known of a node stays for the lifetime of the
// process; its connection, and the fiber that keeps it, exist only while it is a neighbour.
//
// Two nodes must agree whether they are neighbours, or one takes the silence of the other for a fault. So when one
// closes its connection, the other does the same unless it needs the link; then its next ping brings the first back.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/env/env.h"
#include "core/fiber/scope.h"
#include "core/fiber/sync.h"
#include "core/store/tuning.h"
#include "core/transport/directory.h"
#include "core/transport/handshakes.h"
#include "core/transport/liveness.h"
#include "core/transport/outbox.h"

namespace mneme::node {

class Connections {
 public:
  // Another node, and the connection to it.
  struct Link {
    Link(Env& env, NodeId id) : node(id), came(env.scheduler), outbox(env.scheduler, env.tuning) {}
    const NodeId node;
    Incarnation incarnation;  // as the node reported it last
    ClusterId cluster;        // likewise; 0: the node has not founded or joined one
    bool kept = false;        // the node is a neighbour: keep_connected() keeps a connection to it
    bool running = false;     // the fiber of keep_connected() exists; it may be about to end
    bool connected = false;
    fiber::Condition came;  // notified when `connected` becomes true, and when the outbox gets room
    uint64_t made = 0;      // number of connections so far
    Instant used_at;        // last message to or from the node, pings excluded
    Outbox outbox;
    uint64_t attempts = 0;                         // number of attempts to connect
    std::string complaint;                         // why the last attempt failed, if an operator must know; logged once
    std::vector<env::Stream*> inbound;             // control connections from the node, oldest first
    std::optional<env::Address> reported_address;  // reported by the node, if the map has another one
    std::optional<env::Address> reached_at;        // where the last connection went; tried first
    uint64_t failures = 0;                         // attempts to connect that have failed since then
  };

  // All references outlive the Connections. Tells `replicas` what happens to other nodes.
  Connections(Env& env, const Config& config, const Identity& identity, MapCache& map, const Directory& directory,
              Handshakes& handshakes, Liveness& liveness, replica::ReplicaTable& replicas);

  // Starts the fibers that keep the connections. `scope` must be the one in which serve() runs.
  void start(fiber::Scope& scope);

  // Where to put messages for the node. Null: there is no connection yet, or no room in the outbox.
  Outbox* outbox(NodeId to);
  // Makes the node a neighbour, and suspends until there is a connection to it. It must be a node that use() accepts.
  void wait_for_connection(NodeId to);
  // Suspends while the outbox for the node has no room for such a reply, but not beyond `until`.
  void wait_for_room(NodeId to, size_t reply_bytes, Instant until);
  // The same while the outbox has more than `bytes`.
  void wait_for_short_queue(NodeId to, size_t bytes, Instant until);
  // The link to a node that a message comes from or goes to. Connects if there is no connection. Null: no such node.
  Link* use(NodeId peer);
  const std::vector<std::unique_ptr<Link>>& links() const { return links_; }  // by ascending node
  Link& link(NodeId peer) { return entry(peer); }                             // of a node that has sent something
  // Opens another connection to the node. kInvalid: the node there refuses this node, or has another id. kUnavailable:
  // the node there has another data directory than the cluster knows. Other errors are those of the network. Suspends.
  Result<Handshakes::Connected> connect(NodeId peer, protocol::Purpose purpose);

  // Whether to accept a connection of another node.
  protocol::Answer judge(const protocol::Hello& hello);
  // Takes a frame of the control connection. An error ends the connection. Must not suspend.
  using Receive = std::function<Result<void>(protocol::FrameType type, std::string_view body)>;
  // Reads the frames of a control connection that judge() has accepted, until it ends. Suspends.
  Result<void> serve(env::Stream& stream, const Handshakes::Accepted& peer, const Receive& receive);
  // Notes what another node said when it connected. Makes it a neighbour.
  void note(const protocol::Hello& hello) { note(*use(hello.sender), hello.cluster, hello.incarnation); }

  // While the cluster is being founded: the incarnation of the peer; 0: not reported yet.
  Incarnation known_incarnation(NodeId peer) const;
  // The cluster that the peer belongs to already; 0: none, or not reported yet.
  ClusterId known_cluster(NodeId peer) const;
  // Suspends until a peer reports a new incarnation; may return earlier. kRefused: a peer refuses this node for good,
  // so the node must end.
  Result<void> wait_for_news();
  // Suspends until a node of the cluster refuses a connection of this node, and returns the address of that node. This
  // node may have been removed; Joining::join() with that address tells.
  env::Address wait_for_refusal();
  // Notes the address that the node itself has reported, because the map has another one. All are tried in turn: the
  // map may need the vote of that node before it can change.
  void set_reported_address(NodeId node, const env::Address& address);
  // The address of the connection to the node, or of the next attempt. kNotFound: the node has none.
  Result<env::Address> address_of(NodeId node) { return address_of(entry(node)); }

 private:
  Link* find(NodeId peer);
  const Link* find(NodeId peer) const { return const_cast<Connections*>(this)->find(peer); }
  Link& entry(NodeId peer);
  Link* known(NodeId peer);
  Result<env::Address> address_of(const Link& link) const;
  void keep(Link& link);
  void drop(Link& link);
  void peer_closed(Link& link);
  void connect_soon(Link& link);
  void update_links();
  Result<void> keep_links();
  Result<void> keep_connected(Link& link);
  Result<void> write_outbox(Link& link, const Handshakes::Connected& made);
  void failed(Link& link, const Error& error);
  void note(Link& link, ClusterId cluster, Incarnation incarnation);

  Env& env_;
  const Identity& identity_;
  const uint32_t founding_settings_;  // see protocol::Hello
  MapCache& map_;
  const Directory& directory_;
  Handshakes& handshakes_;
  Liveness& liveness_;
  replica::ReplicaTable& replicas_;
  fiber::Scope* scope_ = nullptr;  // null until start()
  fiber::Condition news_;
  std::optional<Error> refusal_;
  std::optional<env::Address> refused_at_;
  std::vector<std::unique_ptr<Link>> links_;  // sorted by node; an entry stays when its connection is dropped
};

}  // namespace mneme::node
