// The files of replicas when a node starts: damaged checkpoints, and directories that removed replicas have left.
#include <fmt/format.h>

#include <algorithm>
#include <charconv>

#include "core/base/store_probes.h"
#include "core/node/replica_manager.h"

namespace mneme::node {

namespace {

constexpr std::string_view kDirectory = "group-";

// 0: the name is not that of a group's directory.
GroupId group_of(std::string_view directory) {
  if (!directory.starts_with(kDirectory)) return {};
  const std::string_view digits = directory.substr(kDirectory.size());
  uint64_t id = 0;
  const auto [end, error] = std::from_chars(digits.data(), digits.data() + digits.size(), id);
  return error == std::errc() && end == digits.data() + digits.size() ? GroupId(id) : GroupId();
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
  const shard::Shard* shard = map_.map().shard(group);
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
  auto loaded = replica::CheckpointStore(env_, directory_of(state.group)).load(state.checkpoint_id, state.checkpoint);
  if (loaded) {
    env_.trace.reached(Probe::checkpoint_loaded);
    return std::move(*loaded);
  }
  Error error = std::move(loaded).error();
  if (error.code != ErrorCode::kCorrupt) return std::unexpected(std::move(error));
  if (!is_restorable(state.group, states))
    return fail(ErrorCode::kCorrupt,
                fmt::format("{}; no other node has a copy: restore the file from a backup", error.message));
  env::log(env_.trace, env::Level::kWarn, "node", "{}; the other replicas of group {} will restore this one",
           error.message, state.group.value);
  TRY(begin_empty(state));
  return nullptr;
}

Result<void> ReplicaManager::begin_empty(wal::GroupState& state) {
  state = {.group = state.group, .generation = state.generation, .hard_state = state.hard_state, .suspect = true};
  wal::Batch batch;
  batch.keep_whole();
  batch.forget(state.group);
  batch.begin_replica(state.group, state.generation);
  batch.hard_state(state.group, state.hard_state);
  batch.suspect(state.group, true);
  return log_->append(batch);
}

// Finds the directories of replicas that were removed before the node started.
Result<void> ReplicaManager::find_left_files() {
  for (const std::string& name : TRY(env_.disk.list(""))) {
    const GroupId group = group_of(name);
    if (!group || replicas_.find(group)) continue;
    if (log_->removed_generation(group))
      leaving_[group];
    else
      env::log(env_.trace, env::Level::kWarn, "node",
               "the log has no record of group {}, so the files in {} are ignored and not deleted", group.value, name);
  }
  return {};
}

Result<void> ReplicaManager::remove_left_files() {
  for (auto left = leaving_.begin(); left != leaving_.end();) {
    const auto& [group, replica] = *left;
    if (!replica.expired()) {
      ++left;
      continue;
    }
    // If the group has a new replica here, that has removed the old files when it was opened.
    if (!replicas_.find(group)) TRY(replica::CheckpointStore::remove_all(env_, directory_of(group)));
    left = leaving_.erase(left);
  }
  return {};
}

}  // namespace mneme::node
