// Sends a request to all other nodes of the cluster, and collects their answers. Both are opaque bytes.
//
// A node gets a request at most once, and never after a later one of the same process. Bodies of the frames:
//
//   kQuestion  number u64, the request
//   kAnswer    the request's number u64, the answer
//
// A body that is too long for a frame, such as one with a long published message, travels in several. Each of these has
// 0 as a u64, the number u64, and a part of the rest (core/kv/entries/staging.h).
#pragma once

#include <functional>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "core/fiber/scope.h"
#include "core/kv/entries/staging.h"
#include "core/transport/connections.h"

namespace mneme::node {

class Broadcast {
 public:
  // All references outlive the Broadcast.
  Broadcast(Env& env, const Config& config, const Identity& identity, const MapCache& map, Connections& connections,
            const Liveness& liveness);

  // Suspends until each node has answered, has lost its connection or is silent; at most for two election timeouts.
  // Requests and answers have at most limits::kMaxBatchBytes. If `only` is not null, no other nodes are asked. Returns
  // as soon as it has `enough` answers.
  std::vector<std::string> ask(std::string_view request, const std::set<NodeId>* only = nullptr,
                               size_t enough = SIZE_MAX);
  // Asks the nodes in `asked`, but waits only for those in `awaited`. Sets `round_trips` for the awaited nodes that
  // answer.
  std::vector<std::string> ask(std::string_view request, const std::set<NodeId>& asked, const std::set<NodeId>& awaited,
                               std::map<NodeId, Duration>& round_trips);

  // Computes the answer to a request, without suspending.
  using Respond = std::function<Result<std::string>(std::string_view request)>;
  // These take the two kinds of frames, and fail with kCorrupt if the frame is malformed. A fiber in `scope` may wait
  // for the connection to `from`.
  Result<void> take_broadcast_request(fiber::Scope& scope, NodeId from, std::string_view body, const Respond& respond);
  Result<void> take_answer(std::string_view body);

 private:
  struct Round;
  struct Recipient {
    NodeId node;
    bool is_awaited = true;
    std::optional<Instant> answered_at;
    uint64_t number = 0;      // The number of the request to this node; 0 if it is not sent yet.
    uint64_t connection = 0;  // Link::made at the time when the request was sent.
  };

  Result<void> respond_to(fiber::Scope& scope, NodeId from, uint64_t number, std::string_view request,
                          const Respond& respond);
  void address(Round& round, const std::set<NodeId>* only) const;
  void collect(Round& round, std::string_view request, size_t enough);
  bool advance(Round& round, Recipient& recipient, std::string_view request);
  bool send(NodeId to, protocol::FrameType type, uint64_t number, std::string_view content);

  Env& env_;
  const Config& config_;
  const Identity& identity_;
  const MapCache& map_;
  Connections& connections_;
  const Liveness& liveness_;
  uint64_t last_number_;                   // begins at random, far from the numbers of an earlier process
  std::map<uint64_t, Round*> unanswered_;  // Keyed by request number.
  std::map<NodeId, uint64_t> last_taken_;  // The number of each node's latest request.
  struct PartialRequest {
    uint64_t number = 0;
    kv::StagedBatch bytes;
  };
  std::map<NodeId, PartialRequest> partial_requests_;
  std::map<uint64_t, kv::StagedBatch> partial_answers_;  // Keyed by request number. Only for unanswered requests.
};

}  // namespace mneme::node
