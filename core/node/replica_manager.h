// Creates, runs and removes the replicas of this node, and owns the write-ahead log that they share.
//
//   ReplicaManager manager(...);
//   manager.open(newly_founded);          // recovers the log and opens the replicas in it
//   manager.start(scope);                 // spawns the fibers
//   replicas.find(group)->proposer().propose(call);  // `replicas`: the ReplicaTable that the manager fills
//
// The shard map decides which replicas the node has; a Raft message never creates one. ReplicaManager creates a replica
// when the map gives the node one, unless the log remembers its generation as removed. It removes a replica when the
// map no longer gives it to the node; a map that is too old to know the replica's generation does not count. When a
// shard splits, the replica of the new group is created from the parent's. The staged shards of a reshard get replicas
// like those of a new cluster, and retired groups lose theirs (core/shard/layout.h).
//
// A replica with a damaged checkpoint or sorted file, found at the start or later, loses all its state except its term
// and vote. It is suspect until a leader has restored it (core/raft/raft.h). The same happens to its split children
// that have no checkpoint yet, because their state can only be recreated from its log. If no other node has a replica
// of the group, the node ends.
//
// A follower whose disk has no room for a snapshot beside its stale state is emptied, too. It keeps the position at
// which its log ended, so it is not suspect.
//
// A replica whose state differs from that of the majority is emptied and restored in the same way:
//
//   1. set_aside() stops the replica, takes it out of the table, and records it as empty and suspect. Once that record
//      is durable, no restart brings the state back.
//   2. When no fiber uses the replica any more, and its split children have their checkpoints, its files go to
//      replica::SetAside, and an empty replica is opened.
#pragma once

#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <vector>

#include "core/cluster/config.h"
#include "core/cluster/identity.h"
#include "core/cluster/map_cache.h"
#include "core/env/env.h"
#include "core/fiber/scope.h"
#include "core/node/group_waker.h"
#include "core/node/left_files.h"
#include "core/replica/log_truncator.h"
#include "core/replica/log_writer.h"
#include "core/replica/replica_scheduler.h"
#include "core/replica/replica_table.h"
#include "core/transport/liveness.h"

namespace mneme::node {

class ReplicaManager final : private replica::Host {
 public:
  // All references outlive the ReplicaManager, whose destructor empties the table.
  ReplicaManager(Env& env, const Config& config, const Identity& identity, MapCache& map,
                 replica::ReplicaTable& replicas, replica::Storage& storage, replica::Transport& transport,
                 const Liveness& liveness, replica::KeyListener& keys, replica::SetAside& set_aside);
  ~ReplicaManager();

  // Recovers the log and opens the replicas in it. Suspends.
  Result<void> open(bool newly_founded);
  // Spawns the fibers. If one returns an error, the node must end.
  void start(fiber::Scope& scope);
  // A sorted file was found damaged. The replicas that use it will be restored.
  void note_damage();
  // The group's replica here differs from the majority at `index`. Does not suspend.
  void set_aside(GroupId group, LogIndex index);
  // After open().
  replica::LogWriter& log_writer() { return *log_writer_; }
  replica::ReplayGuard& replay_guard() { return replay_guard_; }

 private:
  // A split child whose replica is still to be created.
  struct PendingChild {
    std::unique_ptr<replica::LogPin> parent;
    wal::Origin origin;  // the parent's entry that made the split
    GroupId group;
    uint32_t generation = 0;
    std::shared_ptr<kv::StateMachine> machine;  // the child's initial state
  };
  // A replica between the two steps that follow a difference.
  struct Differing {
    std::weak_ptr<replica::Replica> stopped;
    LogIndex index;
    replica::Remains remains;
    wal::GroupState state;  // of the empty replica that follows
  };
  // The replica of a group that the map gives this node; generation 0: none.
  struct Wanted {
    uint32_t generation = 0;
    bool founding = false;  // the shard is at its first epoch, so the map has the group's first configuration
    bool arriving = false;  // a pending operation adds the replica
  };

  void leader_changed(replica::Replica& replica) override;
  void shard_changed(replica::Replica& replica) override;
  void split(replica::Replica& parent, const raft::LogPosition& entry, const kv::SplitRequest& request,
             std::unique_ptr<kv::StateMachine> child) override;
  void lacks_room(replica::Replica& replica, const raft::LogPosition& snapshot) override;

  replica::ReplicaConfig config_for(GroupId group, uint32_t generation) const;
  Wanted wanted(const shard::Shard& shard) const;
  Result<void> open_recovered(std::vector<wal::GroupState> states);
  Result<void> open_replica(wal::GroupState state, replica::Beginning beginning = {});
  Result<replica::Beginning> recreate_child(wal::GroupState& state);
  // replica_manager_recovery.cc
  bool has_peers() const;
  bool has_peers(GroupId group) const;
  std::vector<GroupId> unreplicated_groups() const;
  bool is_restorable(GroupId group, const std::vector<wal::GroupState>& states) const;
  Result<std::shared_ptr<kv::StateMachine>> load_checkpoint(wal::GroupState& state,
                                                            const std::vector<wal::GroupState>& states);
  Result<void> announce_restoring(GroupId group, const Error& damage, const std::vector<wal::GroupState>& states);
  Result<void> begin_empty(wal::GroupState& state);
  Result<void> empty_damaged_replicas();
  Result<void> empty_stale_replicas();
  enum class Emptying : uint8_t { kForLoss, kForRoom };
  wal::GroupState take_out(replica::Replica& replica, Emptying why);
  Result<void> empty_replica(GroupId group, Emptying why);
  Result<void> replace_differing_replicas();
  Result<void> keep_replicas();  // fiber: creates and removes replicas
  Result<void> follow_map();
  Result<void> follow(GroupId group, const shard::Shard& shard);
  void record_beginning(wal::Batch& batch, GroupId group, uint32_t generation) const;
  Result<void> make(GroupId group, uint32_t generation);
  Result<void> remove(GroupId group);
  Result<void> remove_retired(GroupId group);
  Result<void> create_child(PendingChild child);
  void elect_children();
  bool has_existed(GroupId group) const;
  bool is_gone(GroupId group, uint32_t generation) const;

  Env& env_;
  const Config& config_;
  const Identity& identity_;
  MapCache& map_;
  replica::ReplicaTable& replicas_;
  replica::Storage& storage_;
  replica::Transport& transport_;
  replica::KeyListener& keys_;
  replica::SetAside& set_aside_;
  replica::ReplicaScheduler replica_scheduler_;  // outlives log_writer_, whose callbacks hold replicas
  replica::ReplayGuard replay_guard_;
  GroupWaker waker_;
  LeftFiles left_files_;
  std::unique_ptr<wal::Log> log_;
  std::unique_ptr<replica::LogWriter> log_writer_;
  std::unique_ptr<replica::LogTruncator> log_truncator_;
  std::deque<PendingChild> pending_children_;
  std::map<GroupId, Instant> awaited_;     // groups whose replica a split here may create, and since when
  std::map<GroupId, Instant> retired_at_;  // when this node learnt that of a group whose replica it still has
  std::shared_ptr<const shard::Map> settled_ = std::make_shared<const shard::Map>();  // at the last follow_map()
  std::set<GroupId> unsettled_;                   // groups to check again, even if the map does not change them
  std::map<GroupId, Instant> children_to_elect_;  // split children that start elections here, and until when
  std::map<GroupId, Differing> differing_;        // these groups are not in the table, and must get no other replica
  std::map<GroupId, raft::LogPosition> stale_;    // replicas to empty, and the snapshots that need their room
  uint64_t followed_ = 0;                         // version of the map that work_ was last notified of
  bool has_damage_ = false;                       // a replica may use a damaged file
  fiber::Condition work_;                         // wakes keep_replicas()
};

}  // namespace mneme::node
