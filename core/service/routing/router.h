// Executes requests on the shards that own their keys, and finds out the outcome of each.
//
//   router.execute(requests, options);   // suspends; then each request has its outcome and its reply
//
// 1. The requests are cut into waves, which take effect one after the other (waves.h).
// 2. Most waves are one batch for each shard. At the first attempt, it is joined with those of other clients
//    (batcher.h). It goes to the leader's replica on this node, or is forwarded (dispatcher.h).
// 3. A wave that only reads several shards reads without locks, and then validates: on the replicas of this node
//    (snapshot_reads.h), or else at the leaders (fetched_read.h). If its keys keep changing, it takes locks.
// 4. Any other wave over several shards goes to the Coordinator (core/service/transactions).
// 5. Only requests that were certainly not executed (kNotDone) are sent again, each time by the newest map. One budget
//    of time covers all that (core/service/request_budget.h).
#pragma once

#include <list>
#include <span>
#include <vector>

#include "core/cluster/config.h"
#include "core/cluster/identity.h"
#include "core/cluster/map_cache.h"
#include "core/env/env.h"
#include "core/kv/executor/blocker.h"
#include "core/replica/replica_table.h"
#include "core/replica/request.h"
#include "core/service/request_budget.h"
#include "core/service/routing/batcher.h"
#include "core/service/routing/scatter.h"
#include "core/service/routing/snapshot_reads.h"
#include "core/service/routing/waves.h"
#include "core/service/transactions/barrier.h"
#include "core/service/transactions/coordinator.h"
#include "core/transport/dispatcher.h"
#include "core/transport/forwarding.h"
#include "core/transport/liveness.h"

namespace mneme::node {

class Router {
 public:
  Router(Env& env, const Config& config, const Identity& identity, replica::ReplicaTable& replicas, MapCache& map,
         const Liveness& liveness, Dispatcher& dispatcher, replica::Storage& storage);

  // Which replica answers reads. All are linearizable.
  enum class Reads : uint8_t {
    kJoined,  // the one that the Batcher chooses; otherwise the leader
    kLeader,
    kHere,  // the replica of this node if it has one, even if it must read files
  };

  struct Options {
    Reads reads = Reads::kLeader;
    bool keeps_order = false;             // otherwise only that of the commands on each key
    Coordinator::NodeCall ask_node = {};  // needed if a request is a script
    const env::Stream* client = nullptr;  // that waits for the replies
  };

  // Spawns the fibers without which execute() gets no answers.
  void start(fiber::Scope& scope) {
    scope.spawn("joiner", [this] { batcher_.run(); });
    scope.spawn("snapshot reads", [this] { snapshots_.run(); });
  }

  // Suspends until the outcome of every request is known, or nothing has got on for config.request_timeout.
  void execute(Requests requests, const Options& options);
  // The same for reads that the node itself needs of one database.
  void read(std::span<replica::Request> reads, uint8_t database);
  // The same for one such read, with a fixed deadline.
  void read_until(replica::Request& read, Instant deadline);
  // Like execute(), but gives up when the request's shard cannot be reached. `is_due`: an element waits for this
  // blocked client, so no later command of this node overtakes it.
  void try_once(replica::Request& request, bool is_due);

  // It is not raised yet.
  ClusterBarrier make_barrier(Duration duration, bool stops_writes);
  ShardCalls& calls() { return calls_; }
  Coordinator& coordinator() { return coordinator_; }

  // The shards that a command over shards covers on this node.
  ShardFilter shards_covered_by(const kv::CommandSpec& spec) const;

  // Where the next request for a slot would go.
  struct Destination {
    GroupId group;
    Epoch epoch;
    NodeId leader;  // may be a guess; 0: an election is under way
  };
  Destination destination_of(uint16_t slot);
  // See Dispatcher::note_failure().
  void note_failure(GroupId group, NodeId asked, NodeId named) { dispatcher_.note_failure(group, asked, named); }

 private:
  struct Work;
  enum class Next : uint8_t { kPause, kGoOn };  // what an attempt calls for

  RequestBudget budget_for(Requests requests, const env::Stream* client = nullptr) const;
  ShardFilter shards_covered_by(const replica::Request& request) const;
  Wave choose_wave(Work& work);
  Requests crossing_scripts_of(Requests wave) const;
  bool do_shards_serve(Requests requests, GroupId silent = {}) const;
  bool give_up_silent_shards(Work& work, Requests wave);
  void follow_splits(Work& work);

  // These functions suspend. run() goes on until the budget is spent; the others make one attempt.
  void run(Work& work);
  Next attempt(Work& work, Wave::Way way, Requests wave);
  Next attempt_batches(Work& work, Requests wave);
  Next overcome(Work& work, Requests unit, kv::Refusal obstacle);
  Next coordinate(Work& work, Requests units, Coordinator::Need need);
  Next coordinate_briefly(Work& work, Requests units, Coordinator::Need need);
  Next read_and_validate(Work& work, Requests reads);
  void send_round(std::vector<replica::Request*> round, Reads reads, const shard::Map& routed_by,
                  RequestBudget& budget);
  Next scatter(Work& work, Requests wholes);
  Batcher::Member::Summary send_joined(Requests requests, Reads reads, Instant deadline);
  // Returns the group of a costly batch (Call::was_costly); 0: none.
  GroupId send(Requests requests, Dispatcher::Place place, Instant deadline);
  void let_others_pass(GroupId costly, Instant sent_at);

  Env& env_;
  const Config& config_;
  const Identity& identity_;
  MapCache& map_;
  const Liveness& liveness_;
  Dispatcher& dispatcher_;
  Batcher batcher_;
  SnapshotReads snapshots_;
  ShardCalls calls_;
  Coordinator coordinator_;
};

}  // namespace mneme::node
