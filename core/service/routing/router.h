// Executes requests on the shards that own their keys, and finds out the outcome of each.
//
//   router.execute(requests);   // suspends; then each request has its outcome and its reply
//
// 1. A command over several slots or all shards is cut into parts, which are requests too (scatter.h). SCAN asks one
//    shard after the other (scan.h).
// 2. Requests for the same shard travel as one batch, in their order. Different shards work at the same time.
// 3. At the first attempt, cheap commands share their batch with those of other clients (batcher.h).
// 4. If this node leads the shard, its own replica gets the batch. Otherwise the batch is forwarded to the leader's
//    node. If no leader is known, the router waits for one (dispatcher.h).
// 5. A unit with keys of several shards goes to the Coordinator (core/service/transactions), unless it can read them
//    on this node (snapshot_reads.h) or twice (optimistic_read.h). waves.h says which requests of a pipeline may
//    overlap. A unit that has met a lock waits here.
// 6. Only requests that were certainly not executed (kNotDone) are sent again, with a newer map if there is one.
#pragma once

#include <list>
#include <span>
#include <vector>

#include "core/cluster/config.h"
#include "core/cluster/identity.h"
#include "core/cluster/map_cache.h"
#include "core/env/env.h"
#include "core/kv/executor/obstacle.h"
#include "core/replica/replica_table.h"
#include "core/replica/request.h"
#include "core/service/routing/batcher.h"
#include "core/service/routing/scatter.h"
#include "core/service/routing/snapshot_reads.h"
#include "core/service/routing/waves.h"
#include "core/service/transactions/barrier.h"
#include "core/service/transactions/coordinator.h"
#include "core/service/transactions/ordered_commands.h"
#include "core/service/transactions/overtime.h"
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

  // Spawns the fibers without which execute() gets no answers.
  void start(fiber::Scope& scope) {
    scope.spawn("joiner", [this] { batcher_.run(); });
    scope.spawn("snapshot reads", [this] { snapshots_.run(); });
  }

  // Suspends until the outcome of every request is known or config.request_timeout has passed.
  void execute(std::span<replica::Request* const> requests, Reads reads = Reads::kJoined);
  // The same for reads that the node itself needs of one database.
  void read(std::span<replica::Request> reads, uint8_t database);
  // The same for one such read, with another timeout.
  void read_until(replica::Request& read, Instant deadline);
  // Like execute(), but gives up when the request's shard cannot be reached. `is_due`: an element waits for this
  // blocked client, so no later command of this node overtakes it.
  void try_once(replica::Request& request, bool is_due);
  // It is not raised yet.
  ClusterBarrier make_barrier(Duration duration, bool stops_writes);
  ShardCalls& calls() { return calls_; }
  Coordinator& coordinator() { return coordinator_; }
  OrderedCommands& ordered_commands() { return ordered_; }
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
  // What execute() sends: requests that a group executes as they are, and the parts of the others.
  struct Work {
    std::vector<replica::Request*> sent;  // in the order in which each group executes them
    std::list<Scatter> scatters;          // requests that are cut into parts, which are in `sent`
    Reads reads = Reads::kLeader;
    bool tries_once = false;
    bool has_waves = false;
    // How often the first unfinished unit has lost its keys to transactions or writes, and the last lock that it has
    // met.
    size_t conflicts = 0;
    uint64_t last_lock_id = 0;
    Overtime overtime;
    uint64_t layout = 0;  // by which the requests were routed
  };
  // What an attempt calls for.
  enum class Next : uint8_t { kPause, kRetry, kNewTimeout };

  bool has_new_layout(const Work& work) const { return work.layout != map_.map().layout().number; }
  bool goes_alone(Requests unit) const;
  ShardFilter shards_covered_by(const replica::Request& request) const;
  bool is_atomic_write(const replica::Request& request) const;
  // `divides`: an MSET, DEL or UNLINK has been too large for one commit.
  Work route(std::span<replica::Request* const> requests, bool divides = false) const;
  // One call per group, in the order in which the groups first occur.
  std::list<replica::Call> calls_for(const std::vector<replica::Request*>& requests);
  void follow_splits(Work& work, std::vector<replica::Request*>& unfinished);

  // These functions suspend. run() tries again until `deadline`; the others make one attempt.
  void execute_together(Requests requests, Reads reads, Instant& deadline, bool divides = false);
  void execute_again(Requests requests, Reads reads);
  void run(Work& work, Instant& deadline);  // moves it after costly units
  void change_all_shards(replica::Request& request, Instant deadline);
  void execute_one_by_one(Requests transaction, Reads reads);
  Next attempt_wave(Work& work, const std::vector<replica::Request*>& unfinished, bool is_first, Instant& deadline);
  Next attempt_batches(Work& work, const std::vector<replica::Request*>& requests, bool is_first, Instant& deadline);
  Next attempt_optimistic_reads(Work& work, Requests reads, bool is_first, Instant deadline);
  Next overcome(Work& work, Requests unit, kv::Refusal obstacle, Instant& deadline);
  std::optional<Next> follow_hints(Requests unfinished, Instant& deadline);
  Next coordinate_briefly(Requests units, Instant& deadline, Coordinator::Need need);
  Next coordinate(Requests unit, Instant& deadline, Coordinator::Need need);
  static Next after_coordinator(Requests unit);
  Batcher::Member::Summary attempt_first(const std::vector<replica::Request*>& requests, Reads reads, Instant deadline);
  // Returns the group of a costly batch (Call::was_costly); 0: none.
  GroupId attempt_all(const std::vector<replica::Request*>& requests, Dispatcher::Place place, Instant deadline);
  Duration let_others_pass(GroupId costly, Instant sent_at);  // returns the time that it took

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
  OrderedCommands ordered_{env_, config_, map_, calls_};
};

}  // namespace mneme::node
