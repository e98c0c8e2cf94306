// Judges whether this node is ready: clients may be sent to it, and a rolling update may go on to the next node.
//
// A node is ready if it has started and is not stopping, if its disk answers and has room for the log, and if in each
// group in which it votes
//   - it hears the nodes of a majority. Pings decide that, so it works for quiescent groups too;
//   - its replica knows a leader, or has known one within kGraceTimeouts election timeouts;
//   - its replica has caught up, and is not suspect.
// A node that votes nowhere must hear a majority of the meta group. Other groups do not count; otherwise one lost shard
// would make all nodes of a large cluster unready.
//
// Heartbeats do not tell a follower how far it lags. So a replica proves that it has caught up with an empty
// linearizable read. It needs that proof after the start, after it was without a leader or a working disk for too long,
// and after it has needed a snapshot. A healthy node sends nothing, so groups still quiesce. Lag under load does not
// count, because the clients of an unready node would add to the load of the others.
#pragma once

#include <map>
#include <optional>
#include <string>

#include "core/cluster/identity.h"
#include "core/cluster/map_cache.h"
#include "core/replica/replica_table.h"
#include "core/transport/liveness.h"

namespace mneme::node {

class Health {
 public:
  // A quiescent group elects a new leader within this many election timeouts, unless the votes are split.
  static constexpr int kGraceTimeouts = 3;

  // All references outlive the Health.
  Health(Env& env, const Config& config, const Identity& identity, const MapCache& map, replica::ReplicaTable& replicas,
         const Liveness& liveness)
      : env_(env), config_(config), identity_(identity), map_(map), replicas_(replicas), liveness_(liveness) {}

  // Watches the replicas, which must be open, until the fiber is cancelled.
  void run();
  void note_stopping() { stopping_ = true; }

  // Returns why the node is not ready, such as "no leader: shard 3 has none", or nullopt if it is ready. Does not
  // suspend.
  [[nodiscard]] std::optional<std::string> not_ready_reason() const;

 private:
  // The state of one group in which this node votes.
  struct Watch {
    Watch(Instant now, bool is_proven) : led_at(now), caught_up(is_proven) {}
    Instant led_at;  // when the replica last knew a leader
    bool caught_up;
    std::optional<replica::Call> proof;  // the read that is under way
    Instant proof_due;                   // A slower read proves nothing, because the leader has advanced meanwhile.
  };

  void look();
  void update(replica::Replica& replica, Watch& watch);
  bool votes_in(GroupId group) const;
  bool has_lost_leader(const Watch& watch) const;
  std::optional<std::string> missing_majority(GroupId group) const;
  std::optional<std::string> not_ready_reason_in(GroupId group, const Watch& watch) const;
  std::optional<std::string> pending_replacement() const;

  Env& env_;
  const Config& config_;
  const Identity& identity_;
  const MapCache& map_;
  replica::ReplicaTable& replicas_;
  const Liveness& liveness_;
  std::map<GroupId, Watch> watches_;
  bool started_ = false;
  bool was_ready_ = false;  // True if the node has been ready at some time since its start.
  bool stopping_ = false;
};

}  // namespace mneme::node
