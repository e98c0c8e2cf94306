// Sends a batch to a replica of its group on this node or another one. Knows which node to ask.
//
//   Call call(scheduler, group, dispatcher.next_origin(), requests);
//   call.epoch = dispatcher.epoch_of(group);            // in the map by which the requests were routed
//   dispatcher.attempt(call, Place::kLeader, deadline); // suspends until `call` is settled
//
// A caller that waits by itself calls send(), and note_outcome() when the call is settled.
#pragma once

#include <map>

#include "core/cluster/config.h"
#include "core/cluster/identity.h"
#include "core/cluster/map_cache.h"
#include "core/env/env.h"
#include "core/replica/replica_table.h"
#include "core/transport/forwarding.h"
#include "core/transport/liveness.h"

namespace mneme::node {

class Dispatcher {
 public:
  // All references outlive the Dispatcher.
  Dispatcher(Env& env, const Config& config, const Identity& identity, const replica::ReplicaTable& replicas,
             const MapCache& map, const Liveness& liveness, Forwarding& forwarding);

  // Which replica answers a batch of reads: the shard's leader; or the replica of this node if it has one, after it has
  // asked the leader for the read index. Both are linearizable.
  enum class Place : uint8_t { kLeader, kHere };

  kv::Origin next_origin();
  uint64_t last_request() const { return last_request_; }
  Epoch epoch_of(GroupId group) const;  // The epoch in this node's map; 0 if the map lacks the group.
  NodeId leader_of(GroupId group);      // May be a guess; 0 while an election is under way.
  // True if this node is healthy, and has a follower of the group with all keys in memory.
  bool has_ready_follower(GroupId group) const;
  // True if the replica on this node finds that the write would change nothing (core/kv/executor/idle_write.h).
  bool seems_idle(GroupId group, const replica::Request& write) const;

  // True if the shard has a leader and a majority of voters that work, as far as this node can tell.
  bool serves(GroupId group) const;
  bool do_all_shards_serve() const;

  // Tells Config::observer which commands of clients the call has.
  void announce(const replica::Call& call) const;
  // Returns the node that was taken for the leader, or 0 if none is known; `call` is then settled. Suspends only for a
  // batch that needs staging, and not beyond `deadline`.
  NodeId send(replica::Call& call, Place place, Instant deadline);
  void note_outcome(const replica::Call& call, NodeId asked);
  // For a call whose time is over; see slow_scripts.h. Suspends.
  void wait_if_computing(replica::Call& call);
  // If no leader is known, waits for one but leaves the outcome at kNotDone.
  void attempt(replica::Call& call, Place place, Instant deadline);
  // Has the leader execute the requests, of which there is at least one, as one batch. Tries again until `deadline`
  // while the outcome is kNotDone and the group is not retired. Returns the outcome that they have in common. Suspends.
  replica::Outcome execute(GroupId group, const std::vector<replica::Request*>& requests, Instant deadline);

  // The node `asked` has not served a request for the group. The next one goes to the leader that it has `named`, or to
  // another guess if that is 0.
  void note_failure(GroupId group, NodeId asked, NodeId named);

  static constexpr std::string_view kNoAnswer = "no answer in time";
  static replica::Outcome outcome_without_answer(const replica::Call& call);

 private:
  NodeId member_after(const shard::Shard& shard, NodeId node) const;

  Env& env_;
  const Config& config_;
  const Identity& identity_;
  const replica::ReplicaTable& replicas_;
  const MapCache& map_;
  const Liveness& liveness_;
  Forwarding& forwarding_;
  uint64_t last_request_;                      // number of the last batch
  std::map<GroupId, NodeId> guessed_leaders_;  // used if no replica here knows better
};

}  // namespace mneme::node
