// Empties replicas, so that a leader restores them: those with damaged files, without room for a snapshot, or with a
// state that differs from the majority's.
#include <fmt/format.h>

#include <algorithm>

#include "core/kv/table/table.h"
#include "core/node/data_directory.h"
#include "core/node/replica_manager.h"
#include "core/store/probes.h"

namespace mneme::node {

namespace {

constexpr Duration kRetiredPoll = 10ms;

// Leaves the replica only its term and vote, and the two marks.
void record_as_empty(wal::GroupState& state, wal::Batch& batch, bool is_suspect = true,
                     raft::LogPosition dropped = {}) {
  CHECK(is_suspect || dropped.index);
  state = {.group = state.group,
           .generation = state.generation,
           .hard_state = state.hard_state,
           .suspect = is_suspect,
           .dropped = dropped};
  batch.forget(state.group);
  batch.begin_replica(state.group, state.generation);
  batch.hard_state(state.group, state.hard_state);
  batch.suspect(state.group, is_suspect);
  if (dropped.index) batch.dropped(state.group, dropped);
}

}  // namespace

bool ReplicaManager::has_peers() const {
  const auto& nodes = map_.map().nodes();
  return std::any_of(nodes.begin(), nodes.end(), [this](const auto& node) {
    return node.first != identity_.node && node.second.state != shard::NodeState::kRemoved;
  });
}

// True if another node can restore this node's replica of the group.
bool ReplicaManager::has_peers(GroupId group) const {
  const shard::Shard* shard = map_.map().live_or_staged(group);
  if (!shard) return has_peers() && map_.map().replication_factor() > 1;  // a split child that is newer than the map
  const shard::Configuration& members = shard->configuration();
  return std::any_of(members.begin(), members.end(), [this](const shard::Member& member) {
    return member.replica.node != identity_.node && member.role != shard::Role::kLearner;
  });
}

// The groups that have a replica on this node only.
std::vector<GroupId> ReplicaManager::unreplicated_groups() const {
  std::vector<GroupId> groups;
  for (const auto& [group, shard] : map_.map().shards())
    if (wanted(shard).generation != 0 && !has_peers(group)) groups.push_back(group);
  return groups;
}

// True if other nodes can restore the group. That includes its split children without a checkpoint, which are lost with
// it.
bool ReplicaManager::is_restorable(GroupId group, const std::vector<wal::GroupState>& states) const {
  return has_peers(group) && std::all_of(states.begin(), states.end(), [&](const wal::GroupState& child) {
           return child.origin.parent != group || is_restorable(child.group, states);
         });
}

// Loads a replica's checkpoint. Null: it is damaged, so the replica begins empty and other nodes must restore it.
Result<std::shared_ptr<kv::StateMachine>> ReplicaManager::load_checkpoint(wal::GroupState& state,
                                                                          const std::vector<wal::GroupState>& states) {
  auto loaded = replica::CheckpointStore(env_, directory_of(state.group))
                    .load(state.checkpoint_id, state.checkpoint, storage_, state.group);
  if (loaded) {
    env_.trace.reached(Probe::checkpoint_loaded);
    return std::move(*loaded);
  }
  Error error = std::move(loaded).error();
  if (error.code != ErrorCode::kCorrupt) return std::unexpected(std::move(error));
  TRY(announce_restoring(state.group, error, states));
  TRY(begin_empty(state));
  return nullptr;
}

// Fails if no other node can restore the group.
Result<void> ReplicaManager::announce_restoring(GroupId group, const Error& damage,
                                                const std::vector<wal::GroupState>& states) {
  if (!is_restorable(group, states))
    return config_.ends_for<Result<void>>(
        {Loss::Part::kReplica, group},
        fail(ErrorCode::kCorrupt,
             fmt::format("{}; no other node has a copy: restore a backup into a new node", damage.message)));
  env::log(env_.trace, env::Level::kWarn, "node", "{}; the other replicas of group {} will restore this one",
           damage.message, group.value);
  return {};
}

Result<void> ReplicaManager::begin_empty(wal::GroupState& state) {
  wal::Batch batch;
  batch.keep_whole();
  record_as_empty(state, batch);
  return log_->append(batch);
}

void ReplicaManager::note_damage() {
  has_damage_ = true;
  work_.notify_all();
}

Result<void> ReplicaManager::empty_damaged_replicas() {
  if (!std::exchange(has_damage_, false)) return {};
  std::vector<GroupId> damaged;
  for (const auto& [group, replica] : replicas_.all())
    if (replica->machine().table().files()->damage()) damaged.push_back(group);
  for (const GroupId group : damaged) {
    if (differing_.contains(group)) continue;  // it was set aside meanwhile
    const replica::Replica& replica = *replicas_.find(group);
    const Error* damage = replica.machine().table().files()->damage();
    if (damage == nullptr) continue;  // a snapshot has come meanwhile
    if (replica.checkpointer().is_pinned()) {
      has_damage_ = true;
      continue;
    }
    TRY(announce_restoring(group, *damage, {}));
    env_.trace.reached(Probe::damaged_replica_emptied);
    TRY(empty_replica(group, Emptying::kForLoss));
  }
  return {};
}

void ReplicaManager::lacks_room(replica::Replica& replica, const raft::LogPosition& snapshot) {
  stale_[replica.group()] = snapshot;
  work_.notify_all();
}

Result<void> ReplicaManager::empty_stale_replicas() {
  for (const auto& [group, snapshot] : std::exchange(stale_, {})) {
    const replica::Replica* replica = replicas_.find(group);
    if (replica == nullptr || !replica->may_drop_state_for(snapshot)) continue;
    env_.trace.reached(Probe::stale_state_dropped);
    env::log(env_.trace, env::Level::kNotice, "node",
             "dropping the stale files of {}, because the disk has no room for them beside its snapshot",
             shard::name_of_shard(group));
    TRY(empty_replica(group, Emptying::kForRoom));
  }
  return {};
}

// Takes a retired replica out of the table, and encodes the record of an empty one with the same term and
// vote. Returns the state of that one. The caller holds the replica until the record is durable, so that its files
// stay.
wal::GroupState ReplicaManager::take_out(replica::Replica& replica, Emptying why) {
  CHECK(replica.is_retired());
  const GroupId group = replica.group();
  const raft::Status& status = replica.raft().status();
  wal::GroupState state{.group = group, .generation = status.id.generation(), .hard_state = {status.term, status.vote}};
  replicas_.remove(group);
  if (config_.observer) config_.observer->replica_removed(identity_.node, group);
  wal::Batch& batch = log_writer_->batch_of_its_own();
  if (why == Emptying::kForRoom)
    record_as_empty(state, batch, status.suspect, replica.raft().voting_position());
  else
    record_as_empty(state, batch);
  return state;
}

// Replaces a running replica by an empty one.
Result<void> ReplicaManager::empty_replica(GroupId group, Emptying why) {
  std::shared_ptr<replica::Replica> replica = replicas_.hold(group);
  replica->retire();
  wal::GroupState state = take_out(*replica, why);
  log_writer_->wait_until_durable();
  // A fiber may still write into the directory of the old replica.
  for (const std::weak_ptr<replica::Replica> old = std::exchange(replica, nullptr); !old.expired();)
    env_.clock.sleep_for(env_.scheduler, kRetiredPoll);
  return open_replica(std::move(state));
}

void ReplicaManager::set_aside(GroupId group, LogIndex index) {
  const std::shared_ptr<replica::Replica> replica = replicas_.hold(group);
  if (config_.observer) config_.observer->setting_aside(identity_.node, group);
  // These children would inherit the difference. Their groups get empty replicas here, as after a missed split.
  std::erase_if(pending_children_, [&](const PendingChild& child) { return child.origin.parent == group; });
  replica::Remains remains = replica->set_aside();
  differing_[group] = {replica, index, std::move(remains), take_out(*replica, Emptying::kForLoss)};
  log_writer_->when_durable([this, replica, index] {
    ++storage_.activity.replicas_set_aside;
    env_.trace.reached(Probe::differing_replica_emptied);
    env::log(env_.trace, env::Level::kError, "digest",
             "the replica of {} on this node has stopped, because its data at log index {} is not that of the "
             "majority; the other replicas will restore it",
             shard::name_of_shard(replica->group()), index.value);
  });
  replicas_.notify_change();
  work_.notify_all();
}

// A split child without a checkpoint holds its parent. So the parent stays suspect in the log until the child has one,
// and a restart before that empties the child, too (recreate_child()).
Result<void> ReplicaManager::replace_differing_replicas() {
  for (auto next = differing_.begin(); next != differing_.end();) {
    auto& [group, differing] = *next;
    if (!differing.stopped.expired()) {
      ++next;
      continue;
    }
    set_aside_.add(group, differing.index, std::move(differing.remains));
    TRY(open_replica(std::move(differing.state)));
    waker_.announce_if_emptied(*replicas_.find(group));
    unsettled_.insert(group);  // the map may have changed meanwhile
    next = differing_.erase(next);
  }
  return {};
}

}  // namespace mneme::node
