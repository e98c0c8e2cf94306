#include "core/node/replica_manager.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/kv/table/table.h"
#include "core/node/data_directory.h"
#include "core/node/data_format.h"
#include "core/store/probes.h"
#include "core/store/sites.h"
#include "core/store/tuning.h"

namespace mneme::node {

namespace {

// How often a split child without a leader starts an election.
constexpr Duration kChildElectionPoll = 20ms;
// How often to look whether a replica that was set aside is still in use.
constexpr Duration kStoppedReplicaPoll = 10ms;
// The position after which the log of every split child begins, the same on all nodes.
constexpr raft::LogPosition kChildStart{LogIndex(1), Term(1)};
constexpr Term kFirstChildTerm{1};

}  // namespace

ReplicaManager::ReplicaManager(Env& env, const Config& config, const Identity& identity, MapCache& map,
                               replica::ReplicaTable& replicas, replica::Storage& storage,
                               replica::Transport& transport, const Liveness& liveness, replica::KeyListener& keys,
                               replica::SetAside& set_aside)
    : env_(env),
      config_(config),
      identity_(identity),
      map_(map),
      replicas_(replicas),
      storage_(storage),
      transport_(transport),
      keys_(keys),
      set_aside_(set_aside),
      replica_scheduler_(env),
      replay_guard_(env, replicas, config.election_timeout),
      waker_(env, config, identity, map, replicas, liveness),
      left_files_(env, replicas, storage),
      work_(env.scheduler) {}

// Replicas use the log and the scheduler of this object.
ReplicaManager::~ReplicaManager() { replicas_.clear(); }

void ReplicaManager::leader_changed(replica::Replica&) { replicas_.notify_change(); }
void ReplicaManager::shard_changed(replica::Replica& replica) {
  const shard::Map& map = replica.machine().map();
  if (map.version() > map_.version()) map_.adopt_if_newer(std::make_shared<const shard::Map>(map));
  replicas_.notify_change();
}

// --- Recovery

Result<void> ReplicaManager::open(bool newly_founded) {
  auto opened = wal::Log::open(env_, {identity_.cluster, identity_.node, identity_.incarnation},
                               {.directory = "wal",
                                .segment_bytes = config_.segment_bytes,
                                .max_frame_bytes = std::min(limits::kMaxFrameBytes, config_.segment_bytes / 2),
                                .has_peers = has_peers(),
                                .unreplicated_groups = unreplicated_groups(),
                                .accept_loss = config_.accept_loss,
                                .must_exist = !newly_founded,
                                .must_have_anchor = !newly_founded && identity_.data_format >= kFirstFormatWithAnchor});
  log_ = TRY(config_.ends_for({Loss::Part::kLog}, std::move(opened)));
  if (newly_founded) TRY(save_identity(env_.disk, identity_));
  log_writer_ = std::make_unique<replica::LogWriter>(env_, *log_, &storage_.activity.syncs);
  storage_.activity.wal_bytes = [this] { return log_->bytes(); };
  log_truncator_ = std::make_unique<replica::LogTruncator>(env_, *log_writer_,
                                                           [this](GroupId group) { return replicas_.hold(group); });
  TRY(storage_.files.open());
  TRY(open_recovered(log_->take_recovered()));
  TRY(left_files_.find(*log_));
  replay_guard_.open();
  // keep_replicas() makes the changes that the map asks for: removing a replica waits for the log writer, which does
  // not run yet.
  return {};
}

replica::ReplicaConfig ReplicaManager::config_for(GroupId group, uint32_t generation) const {
  replica::ReplicaConfig config{
      .group = group,
      .raft = {.id = ReplicaId(identity_.node, generation),
               .election_timeout = config_.election_timeout,
               .heartbeat_interval = config_.heartbeat_interval,
               .max_append_bytes = config_.max_append_bytes,
               .max_inflight_appends = config_.max_inflight_appends,
               .max_uncommitted_bytes = config_.max_uncommitted_bytes,
               .max_waiting_reads = env_.tuning.waiting_reads,
               .may_quiesce = config_.may_quiesce,
               .follower_reads = true,
               .lease = config_.lease,
               .drift_ppm = config_.drift_ppm},
      .directory = directory_of(group),
      .checkpoint_log_bytes = config_.checkpoint_log_bytes,
      .keep_entries = config_.keep_entries,
  };
  const shard::Shard* shard = map_.map().live_or_staged(group);
  if (const Wanted wanted = shard ? this->wanted(*shard) : Wanted(); wanted.founding && wanted.generation == generation)
    for (const shard::Member& member : shard->configuration())
      config.raft.voters.push_back(ReplicaId(member.replica.node, member.replica.generation));
  return config;
}

Result<void> ReplicaManager::open_replica(wal::GroupState state, replica::Beginning beginning) {
  const GroupId group = state.group;
  const replica::Shared shared{env_,  *log_writer_,     storage_, replica_scheduler_, transport_, replicas_.forwards(),
                               *this, config_.observer, &keys_,   &replay_guard_};
  replica::ReplicaConfig config = config_for(group, state.generation);
  auto replica = TRY(replica::Replica::open(shared, std::move(config), std::move(state), std::move(beginning)));
  // The replica may have a newer shard map than map_, whose file is written only now and then. After a power loss of
  // the whole cluster, no other node may have that version.
  shard_changed(*replica);
  replicas_.add(std::move(replica));
  return {};
}

void ReplicaManager::start(fiber::Scope& scope) {
  scope.spawn("log", [this] { return log_writer_->run(); });
  scope.spawn("segments", [this] { return log_writer_->run_segments(); });
  scope.spawn("replicas", [this] { return replica_scheduler_.run(); });
  for (size_t i = 0; i < env_.tuning.checkpoint_fibers; ++i)
    scope.spawn("checkpoints", [this] { return replica_scheduler_.run_checkpoints(); });
  scope.spawn("compactions", [this] { return replica_scheduler_.run_compactions(); });
  scope.spawn("warming", [this] { replica_scheduler_.run_warming(); });
  scope.spawn("files", [this] { return storage_.files.run(); });
  scope.spawn("set aside", [this] { return set_aside_.run(); });
  storage_.start_loading(scope);
  scope.spawn("replay", [this] { replay_guard_.run(); });
  scope.spawn("log truncator", [this] { return log_truncator_->run(); });
  scope.spawn("groups", [this] { return keep_replicas(); });
  scope.spawn("watch", [this] { return waker_.run(); });
  scope.spawn("map", [this]() -> Result<void> {
    for (;;) {
      map_.wait_for_change(followed_);
      TRY(check_cluster_version(config_, map_.map()));
      followed_ = map_.version();
      work_.notify_all();
      replicas_.notify_change();
    }
  });
}

// --- Following the shard map

ReplicaManager::Wanted ReplicaManager::wanted(const shard::Shard& shard) const {
  if (const shard::Member* member = member_on(shard.configuration(), identity_.node))
    return {.generation = member->replica.generation,
            .founding = shard.epoch() == shard::first_epoch_of(shard::layout_of(shard.epoch()))};
  const shard::Operation* operation = shard.pending();
  if (operation && operation->target.node == identity_.node && operation->action.kind != shard::ActionKind::kTransfer)
    return {.generation = operation->target.generation, .arriving = true};
  return {};
}

Result<void> ReplicaManager::keep_replicas() {
  uint64_t followed = 0;
  for (;;) {
    Instant until = unsettled_.empty() ? kNever : env_.clock.now() + config_.heartbeat_interval;
    if (!left_files_.is_empty()) until = std::min(until, env_.clock.now() + config_.election_timeout);
    if (!children_to_elect_.empty()) until = std::min(until, env_.clock.now() + kChildElectionPoll);
    const bool had_damage = has_damage_;  // of a replica whose log is pinned
    if (had_damage) until = std::min(until, env_.clock.now() + config_.heartbeat_interval);
    const size_t differing = differing_.size();
    if (differing > 0) until = std::min(until, env_.clock.now() + kStoppedReplicaPoll);
    (void)fiber::with_deadline(env_.scheduler, env_.clock.timers(), until, [&]() -> Result<void> {
      work_.wait_until([&] {
        return !pending_children_.empty() || !stale_.empty() || map_.version() != followed ||
               has_damage_ != had_damage || differing_.size() != differing;
      });
      return {};
    });
    while (!pending_children_.empty()) {
      PendingChild child = std::move(pending_children_.front());
      pending_children_.pop_front();
      unsettled_.insert(child.group);
      TRY(create_child(std::move(child)));
    }
    elect_children();
    TRY(empty_damaged_replicas());
    TRY(empty_stale_replicas());
    TRY(replace_differing_replicas());
    followed = map_.version();
    TRY(follow_map());
    TRY(left_files_.remove_unused());
  }
}

// Checks the groups that have changed in the map since the last call, and those in unsettled_. All others already have
// the right replica.
Result<void> ReplicaManager::follow_map() {
  const auto map = map_.shared();
  if (!map->cluster()) return {};
  map->shards().for_changes_since(settled_->shards(),
                                  [this](GroupId group, const shard::Shard&) { unsettled_.insert(group); });
  if (map->layout() != settled_->layout()) {
    for (const auto& [group, shard] : map->staged_shards()) unsettled_.insert(group);
    for (const auto& [group, replica] : replicas_.all()) unsettled_.insert(group);
  }
  settled_ = map;
  for (GroupId group : std::exchange(unsettled_, {})) {
    if (const shard::Shard* shard = map->live_or_staged(group)) {
      TRY(follow(group, *shard));
      continue;
    }
    awaited_.erase(group);
    if (replicas_.find(group) && map->is_retired(group)) TRY(remove_retired(group));
  }
  // An awaited split child stays in unsettled_; otherwise no timer would end the wait.
  CHECK(std::ranges::all_of(awaited_, [this](const auto& child) { return unsettled_.contains(child.first); }));
  return {};
}

// Waits a while, so that the calls in the group's last entries learn that they were refused.
Result<void> ReplicaManager::remove_retired(GroupId group) {
  const Instant since = retired_at_.try_emplace(group, env_.clock.now()).first->second;
  if (env_.clock.now() < since + 2 * config_.election_timeout || replicas_.find(group)->checkpointer().is_pinned()) {
    unsettled_.insert(group);
    return {};
  }
  retired_at_.erase(group);
  return remove(group);
}

Result<void> ReplicaManager::follow(GroupId group, const shard::Shard& shard) {
  const Wanted wanted = this->wanted(shard);
  if (const replica::Replica* here = replicas_.find(group)) {
    const uint32_t generation = here->id().generation();
    // A map that is too old to know this generation cannot have removed the replica.
    if (wanted.generation != generation && generation < shard.last_report.next_generation) {
      if (here->checkpointer().is_pinned()) {
        unsettled_.insert(group);
        return {};
      }
      TRY(remove(group));
    }
  }
  const auto removed = log_->removed_generation(group);
  const bool has_replica = replicas_.find(group) != nullptr || differing_.contains(group);
  if (!wanted.generation || has_replica || (removed && *removed >= wanted.generation)) {
    awaited_.erase(group);
    return {};
  }
  if (!wanted.founding && !wanted.arriving) {
    // Most likely a split child, which this node will create from its own half of the parent. Only if that does not
    // happen within an election timeout, create an empty replica.
    const Instant since = awaited_.try_emplace(group, env_.clock.now()).first->second;
    if (env_.clock.now() < since + config_.election_timeout) {
      unsettled_.insert(group);
      return {};
    }
  }
  // A fiber still uses the old replica's checkpoint directory.
  if (left_files_.is_in_use(group)) {
    unsettled_.insert(group);
    return {};
  }
  left_files_.forget(group);
  awaited_.erase(group);
  return make(group, wanted.generation);
}

// A new replica is not suspect, even if the log was damaged before. This record precedes all that a replica promises,
// and recovery either finds it or refuses to start, as it does for a vote. So a replica that the log does not know has
// promised nothing. If new replicas were suspect, a split child on such nodes could never elect a leader.
void ReplicaManager::record_beginning(wal::Batch& batch, GroupId group, uint32_t generation) const {
  batch.begin_replica(group, generation);
  if (log_->unknown_groups_suspect()) batch.suspect(group, false);
}

Result<void> ReplicaManager::make(GroupId group, uint32_t generation) {
  record_beginning(log_writer_->batch(), group, generation);
  env::log_event(env_.trace, {env::TraceEvent::kRoutine}, env::Level::kNotice, "node",
                 "created a replica of group {}, generation {}", group.value, generation);
  env_.trace.reached(Probe::replica_made);
  return open_replica({.group = group, .generation = generation});
}

Result<void> ReplicaManager::remove(GroupId group) {
  const std::shared_ptr<replica::Replica> replica = replicas_.hold(group);
  CHECK(!replica->checkpointer().is_pinned());
  const uint32_t generation = replica->id().generation();
  // retire() may unpin the parent's log. The parent then takes a checkpoint, but the record of that follows the removal
  // in the log, because this fiber encodes the removal before it suspends.
  replica->retire();
  left_files_.add(group, replica);
  replicas_.remove(group);
  if (config_.observer) config_.observer->replica_removed(identity_.node, group);
  log_writer_->batch().remove_replica(group, generation);
  env_.trace.reached(Probe::replica_removed);
  env::log(env_.trace, env::Level::kNotice, "node", "removed the replica of group {}, generation {}", group.value,
           generation);
  log_writer_->wait_until_durable();
  return {};
}

// --- Splits
//
// A split child serves clients as soon as the log has a record of it; its checkpoint is written in the background.
// Until the checkpoint is recorded, a LogPin keeps the parent's log. After a restart the node applies the parent's log
// again up to the split, which recreates the child's state. It may do so at once, because an entry that was applied
// before the restart is committed.

void ReplicaManager::split(replica::Replica& parent, const raft::LogPosition& entry, const kv::SplitRequest& request,
                           std::unique_ptr<kv::StateMachine> child) {
  replicas_.notify_change();
  auto configuration = raft::decode_configuration(request.configuration);
  const ReplicaId own = configuration ? configuration->on(identity_.node) : ReplicaId();
  // After a restart the entry is applied again. The child may exist by then, or may have been removed for good.
  if (!own || has_existed(request.child) || is_gone(request.child, own.generation())) return;
  pending_children_.push_back({std::make_unique<replica::LogPin>(parent.shared_from_this()),
                               {parent.group(), entry},
                               request.child,
                               own.generation(),
                               std::move(child)});
  work_.notify_all();
}

// True if the group's replica here has any state, or is receiving a snapshot. An empty replica does not count: it was
// created because this node did not apply the split in time, for example after a restart. The split then fills it,
// because possibly no other node can.
bool ReplicaManager::has_existed(GroupId group) const {
  if (differing_.contains(group)) return true;
  const replica::Replica* replica = replicas_.find(group);
  return replica &&
         (replica->machine().applied() || replica->raft().voting_position().index || replica->receiving_snapshot);
}

// True if the log remembers this generation, or a later one, as removed. That may also happen between the split and
// create_child(), if the map takes the replica away.
bool ReplicaManager::is_gone(GroupId group, uint32_t generation) const {
  const auto removed = log_->removed_generation(group);
  return removed && *removed >= generation;
}

Result<void> ReplicaManager::create_child(PendingChild child) {
  if (has_existed(child.group) || is_gone(child.group, child.generation)) return {};
  wal::GroupState state{.group = child.group,
                        .generation = child.generation,
                        .hard_state = {.term = kFirstChildTerm},
                        .checkpoint = kChildStart,
                        .origin = child.origin};
  const std::shared_ptr<replica::Replica> blank = replicas_.hold(child.group);
  if (blank) {
    if (blank->id().generation() != child.generation) return {};
    // The empty replica's vote and suspect mark stay valid. The replica is retired now, so that no snapshot arrives in
    // its directory.
    const raft::Status& status = blank->raft().status();
    if (status.term >= kFirstChildTerm) state.hard_state = {status.term, status.vote};
    state.suspect = status.suspect;
    blank->retire();
    replicas_.remove(child.group);
    if (config_.observer) config_.observer->replica_removed(identity_.node, child.group);
  }
  wal::Batch& batch = log_writer_->batch();
  if (!blank) record_beginning(batch, child.group, child.generation);
  batch.hard_state(child.group, state.hard_state);
  batch.split_off(child.group, kChildStart, child.origin);
  log_writer_->wait_until_durable();
  env_.trace.reached(Probe::shard_split);
  env::log_event(env_.trace, {env::TraceEvent::kRoutine}, env::Level::kNotice, "node",
                 "created a replica of group {}, which was split off group {}", child.group.value,
                 child.origin.parent.value);
  const bool leads = child.parent->replica().raft().status().role == raft::Role::kLeader;
  TRY(open_replica(std::move(state),
                   {.machine = std::move(child.machine), .parent = std::move(child.parent), .first_start = !blank}));
  note_damage();  // the child shares the files of its parent
  const bool stands_first = leads != env_.random.rarely(Site::kAnyFirstLeader, child.group.value);
  if (stands_first) children_to_elect_[child.group] = env_.clock.now() + config_.election_timeout;
  return {};
}

// Opens the replicas in the order of their groups' ids. A parent's id is below its children's, so the parent is opened
// first and recreates their states.
Result<void> ReplicaManager::open_recovered(std::vector<wal::GroupState> states) {
  auto state_of = [&](GroupId group) {
    return std::lower_bound(states.begin(), states.end(), group,
                            [](const wal::GroupState& state, GroupId id) { return state.group < id; });
  };
  std::map<GroupId, LogIndex> committed;
  for (const wal::GroupState& child : states) {
    const auto parent = state_of(child.origin.parent);
    if (!child.origin || parent == states.end() || parent->group != child.origin.parent) continue;
    const raft::LogPosition& entry = child.origin.entry;
    const bool is_there = std::any_of(parent->entries.begin(), parent->entries.end(), [&](const raft::Entry& e) {
      return e.index == entry.index && e.term == entry.term;
    });
    if (is_there) committed[parent->group] = std::max(committed[parent->group], entry.index);
  }
  for (wal::GroupState& state : states) {
    replica::Beginning beginning;
    if (state.origin) beginning = TRY(recreate_child(state));
    if (state.checkpoint_id != 0) beginning.machine = TRY(load_checkpoint(state, states));
    // The group has a checkpoint of its own or later entries, so it does not need the recreated state, which may be
    // large.
    if (!state.origin && (state.checkpoint.index || !state.entries.empty()))
      std::erase_if(pending_children_, [&](const PendingChild& each) { return each.group == state.group; });
    // Without entries nothing can be applied: load_checkpoint() or recreate_child() has just emptied the state.
    if (auto known = committed.find(state.group); known != committed.end() && !state.entries.empty())
      beginning.committed = known->second;
    wal::GroupState left{.group = state.group, .generation = state.generation, .hard_state = state.hard_state};
    const auto files = beginning.machine ? beginning.machine->table().files() : nullptr;
    auto opened = open_replica(std::move(state), std::move(beginning));
    if (opened) continue;
    // The entries up to a split were applied, and one of them may have met a damaged file.
    if (!files || !files->damage()) return opened;
    TRY(announce_restoring(left.group, *files->damage(), states));
    TRY(begin_empty(left));
    TRY(open_replica(std::move(left)));
  }
  return {};
}

// Returns the state of a split child, which opening its parent has just recreated. If damage to the parent's log or
// checkpoint has destroyed the split, the child begins empty and suspect, and other replicas must restore it.
Result<replica::Beginning> ReplicaManager::recreate_child(wal::GroupState& state) {
  auto child = std::find_if(pending_children_.begin(), pending_children_.end(), [&](const PendingChild& each) {
    return each.group == state.group && each.generation == state.generation && each.origin == state.origin;
  });
  if (child == pending_children_.end()) {
    const replica::Replica* parent = replicas_.find(state.origin.parent);
    if (!state.suspect && !(parent && parent->raft().status().suspect))
      return fail(ErrorCode::kCorrupt,
                  fmt::format("group {} was split off group {} by its entry {}, which the log does not have: replace "
                              "this node",
                              state.group.value, state.origin.parent.value, state.origin.entry.index.value));
    env_.trace.reached(Probe::split_lost);
    TRY(begin_empty(state));
    return replica::Beginning();
  }
  env_.trace.reached(Probe::split_repeated);
  replica::Beginning beginning{.machine = std::move(child->machine), .parent = std::move(child->parent)};
  pending_children_.erase(child);
  return beginning;
}

// Starts elections for new split children, so that their slots do not wait for an election timeout. The other nodes may
// not have created their replicas yet, and do not answer then, so elections are repeated.
void ReplicaManager::elect_children() {
  std::erase_if(children_to_elect_, [this](const auto& first_start) {
    replica::Replica* replica = replicas_.find(first_start.first);
    if (!replica || replica->raft().status().leader || first_start.second <= env_.clock.now()) return true;
    if (replica->raft().status().role != raft::Role::kCandidate) replica->notify_raft(&raft::Raft::campaign);
    return false;
  });
}

}  // namespace mneme::node
