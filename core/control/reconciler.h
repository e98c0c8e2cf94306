// Makes the groups that this node leads follow the shard map, and reports their state to the map.
//
// The leader of a group makes the next step of the pending operation on its shard (core/shard/map.h). Afterwards it
// proposes to the map what the group's log shows: the step was made, or it can never be made any more. The leader of
// the meta group also plans new operations (core/shard/planner.h).
//
// The map and the groups' logs hold all state that matters. So if a leader fails at any moment, the next one continues.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "core/cluster/config.h"
#include "core/cluster/identity.h"
#include "core/cluster/map_cache.h"
#include "core/control/probation.h"
#include "core/env/env.h"
#include "core/fiber/scope.h"
#include "core/replica/replica_table.h"
#include "core/shard/planner.h"
#include "core/transport/dispatcher.h"
#include "core/transport/liveness.h"

namespace mneme::node {

class Reconciler {
 public:
  // All references outlive the Reconciler.
  Reconciler(Env& env, const Config& config, const Identity& identity, replica::ReplicaTable& replicas, MapCache& map,
             const Liveness& liveness, Dispatcher& dispatcher)
      : env_(env),
        config_(config),
        identity_(identity),
        replicas_(replicas),
        map_(map),
        liveness_(liveness),
        dispatcher_(dispatcher),
        probations_(config.election_timeout) {}

  // Spawns the fibers.
  void start(fiber::Scope& scope);

  // Proposes commands to the shard map, in order, and returns the answer to each. Tries until `deadline`. kUnavailable:
  // none of them was or will be applied. kTimeout: the outcome is not known. Suspends.
  Result<std::vector<Result<shard::Answer>>> tell(const std::vector<shard::Command>& commands, Instant deadline);
  // The operations that the planner would begin now, with reasons. `preferred`: see shard::PlanOptions.
  shard::Plan plan(NodeId preferred = {}) const;

 private:
  // The last message to the map about a group that this node leads.
  struct Told {
    Term term;             // leader's term
    uint64_t number = 0;   // of messages in this term
    Instant at;            // when the last one was made
    Epoch slots_epoch;     // of the shard whose load is measured; 0: the measurement has not begun
    uint64_t applied = 0;  // Replica::applied_entries() at `measured_at`
    Instant measured_at;   // when `writes_per_second` was measured
    uint64_t writes_per_second = 0;
    // The last report that the meta group has confirmed. Sizes and loads alone make no new version of the map, so this
    // node's copy may never show it.
    shard::Report confirmed;
  };

  // reconciler.cc
  static bool is_busy(const replica::Replica& replica, const shard::Shard& shard);
  void wait(bool busy, uint64_t version);
  Result<void> keep_planning();
  void keep_raising_version();
  void raise_cluster_version();
  void note_slow_nodes();
  std::vector<NodeId> unhealthy_nodes() const;
  void give_up(const shard::GiveUp& what);
  Result<void> keep_carrying_out();
  static void begin_staged(replica::Replica& replica, const shard::Shard& shard, const shard::Layout& layout);
  void carry_out(replica::Replica& replica, const shard::Shard& shard);
  void make_step(replica::Replica& replica, const shard::Operation& operation);
  bool is_ready(const replica::Replica& replica, const shard::Replica& learner) const;
  // Whether the voters that a change leaves can commit entries: now; not now; only if lost nodes come back.
  enum class Prospect : uint8_t { kGood, kNotNow, kNone };
  Prospect prospect(const raft::Raft& raft, ReplicaId without, ReplicaId with) const;
  // reconciler_reports.cc
  std::optional<shard::Report> report_of(const replica::Replica& replica);
  std::vector<shard::Command> news(bool& busy);
  bool has_no_news(const replica::Replica& replica, const shard::Shard& shard) const;
  void add_news(replica::Replica& replica, const shard::Shard& shard, std::vector<shard::Command>& news);
  bool worth_telling(const shard::Report& report, const shard::Shard& shard, const Told& told) const;
  Result<void> keep_telling();
  void tell_and_log(const std::vector<shard::Command>& commands, Duration timeout);

  Env& env_;
  const Config& config_;
  const Identity& identity_;
  replica::ReplicaTable& replicas_;
  MapCache& map_;
  const Liveness& liveness_;
  Dispatcher& dispatcher_;
  std::map<GroupId, Told> told_;
  Probations probations_;  // kept by all nodes of the meta group, because its leadership moves, too
};

}  // namespace mneme::node
