// Lets a new node join the cluster, a member report its new address, and a node find out whether it still is a member.
//
//   new node                                     any node of the cluster
//   kJoin       address blob, rack blob      ->  Admit adds the node to the shard map
//                                            <-  kJoinReply  node id u64, shard map
//                                                or 0 u64, 1 if a retry may succeed u8, the reason
#pragma once

#include <functional>
#include <string>

#include "core/cluster/config.h"
#include "core/cluster/identity.h"
#include "core/cluster/map_cache.h"
#include "core/transport/handshakes.h"

namespace mneme::node {

// Admits a node to the cluster, or notes the new address of a member, and returns its node id: always the same for one
// incarnation. kUnavailable, kTimeout: the node may ask again; other errors are final. Suspends.
using Admit =
    std::function<Result<NodeId>(Incarnation incarnation, const std::string& address, const std::string& rack)>;

class Joining {
 public:
  // All references outlive the Joining.
  Joining(Env& env, const Config& config, const Identity& identity, MapCache& map, Handshakes& handshakes, Admit admit)
      : env_(env), config_(config), identity_(identity), map_(map), handshakes_(handshakes), admit_(std::move(admit)) {}

  // Asks the node at `address` to admit this node to its cluster or, if this node is a member, whether it still is one.
  // `own`: the new address of this node; empty: unchanged. Returns the node id, after MapCache got the cluster's map.
  // kRefused is final; after any other error the caller may try again, also with another address. Suspends.
  Result<NodeId> join(const env::Address& address, const std::string& own);
  struct Admitted {
    NodeId id;
    shard::Map map;  // has the node `id`
  };
  // As join(), but leaves MapCache as it is.
  Result<Admitted> ask_in_time(const env::Address& address, const std::string& own);
  // Returns what the node at `address` says of itself; `accepted`: it can admit nodes. Suspends.
  Result<protocol::Answer> greet(const env::Address& address);
  // Returns the shard map of the node at `address`, and leaves MapCache as it is. Fails unless that map has this node.
  // Suspends.
  Result<shard::Map> fetch_map(const env::Address& address);
  // kInvalid: the node at that address belongs to another cluster. Succeeds if that node cannot be reached. Suspends.
  Result<void> check_cluster(const env::Address& address);
  // True if a connection to `address` arrives at this very node. Suspends.
  bool reaches_self(const env::Address& address);

  // Serves the connection of a node that joins. Suspends.
  Result<void> serve(env::Stream& stream, const Handshakes::Accepted& peer);

 private:
  Result<Admitted> ask(const env::Address& address, const std::string& own);

  Env& env_;
  const Config& config_;
  const Identity& identity_;
  MapCache& map_;
  Handshakes& handshakes_;
  Admit admit_;
};

}  // namespace mneme::node
