// Sends a client's batch to the node that leads its group, and serves the batches that other nodes send here.
//
//   if (!forwarding.send(leader, call, t)) ...   // not sent: no connection, or too much is waiting for it
//   call.wait();                                 // PendingForwards settles the call with the outcome
#pragma once

#include <set>
#include <string>

#include "core/fiber/scope.h"
#include "core/transport/connections.h"
#include "core/transport/forward_reply.h"

namespace mneme::node {

class Forwarding {
 public:
  // All references outlive the Forwarding.
  Forwarding(Env& env, const Config& config, Connections& connections, const Liveness& liveness,
             replica::ReplicaTable& replicas)
      : env_(env), config_(config), connections_(connections), liveness_(liveness), replicas_(replicas) {}

  // Sends the call to the node `to`, which should lead the call's group. False: not sent. Suspends only for a
  // batch that needs several frames, and not beyond `deadline`.
  bool send(NodeId to, replica::Call& call, Instant deadline);

  // Serves a batch that the node `from` has forwarded, in a fiber of `scope`, and sends back its outcome.
  // `staged`: the parts that its connection has brought.
  void take_request(fiber::Scope& scope, NodeId from, protocol::FrameType type, std::string_view body,
                    kv::StagedBatch& staged);
  // Takes the outcome of a batch that was sent by send(), or a piece of it. Each connection has a reader of its own.
  // kCorrupt, kTooLarge: the frame is malformed.
  Result<void> take_reply(std::string_view body, ForwardReplyReader& reader);
  ForwardReplyReader reply_reader() { return ForwardReplyReader(replicas_.forwards()); }
  size_t served() const { return served_; }

 private:
  bool send_parts(NodeId to, std::string_view batch, Instant deadline);

  Env& env_;
  const Config& config_;
  Connections& connections_;
  const Liveness& liveness_;
  replica::ReplicaTable& replicas_;
  std::set<NodeId> gets_parts_;  // a connection has those of one batch at a time
  fiber::Condition parts_sent_{env_.scheduler};
  size_t served_ = 0;  // batches of other nodes that are being served
};

}  // namespace mneme::node
