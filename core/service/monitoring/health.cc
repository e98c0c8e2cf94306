#include "core/service/monitoring/health.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/raft/quorum.h"

namespace mneme::node {

void Health::run() {
  // Drop the pending reads on exit: the replicas refer to them, and are destroyed before this object. Also, a node that
  // has failed may wait long for its disk, and must not be ready meanwhile.
  struct End {
    Health& health;
    ~End() {
      health.watches_.clear();
      health.stopping_ = true;
    }
  } end{*this};
  for (started_ = true;; env_.clock.sleep_for(env_.scheduler, config_.heartbeat_interval)) look();
}

void Health::look() {
  std::erase_if(watches_, [this](const auto& entry) { return !replicas_.find(entry.first) || !votes_in(entry.first); });
  // A learner becomes a voter when it has caught up, and a split child is as current as its parent.
  const bool trusts_new_voters =
      was_ready_ && std::ranges::all_of(watches_, [](const auto& entry) { return entry.second.caught_up; });
  for (const auto& [group, replica] : replicas_.all())
    if (votes_in(group))
      update(*replica, watches_.try_emplace(group, env_.clock.now(), trusts_new_voters).first->second);
  was_ready_ = was_ready_ || !not_ready_reason();
}

void Health::update(replica::Replica& replica, Watch& watch) {
  const Instant now = env_.clock.now();
  if (watch.proof && watch.proof->outcome != replica::Outcome::kPending) {
    watch.caught_up = watch.proof->outcome == replica::Outcome::kDone && now <= watch.proof_due;
    watch.proof.reset();
  }
  if (has_lost_leader(watch) || replica.receiving_snapshot || liveness_.symptoms_of(identity_.node).is_disabled())
    watch.caught_up = false;
  const NodeId leader = replica.raft().status().leader.node();
  if (!leader || !liveness_.is_heard(leader)) return;
  watch.led_at = now;
  if (watch.caught_up || watch.proof) return;
  watch.proof.emplace(env_.scheduler, replica.group(), kv::Origin(), std::vector<replica::Request*>());
  watch.proof->epoch = replica.machine().shard().epoch;
  watch.proof_due = now + kGraceTimeouts * config_.election_timeout;
  replica.read(*watch.proof);
}

bool Health::votes_in(GroupId group) const {
  const shard::Shard* shard = map_.map().shard(group);
  const shard::Member* member = shard ? shard::member_on(shard->configuration(), identity_.node) : nullptr;
  return member && member->role != shard::Role::kLearner;
}

// Also true after the process was paused for that long.
bool Health::has_lost_leader(const Watch& watch) const {
  return env_.clock.now() - watch.led_at > kGraceTimeouts * config_.election_timeout;
}

std::optional<std::string> Health::not_ready_reason() const {
  if (stopping_) return "stopping: the node is handing over its shards, was removed, or has failed";
  if (!identity_.founded()) return "starting: the node is waiting for others, to found or join its cluster";
  if (map_.map().cluster() && map_.map().cluster_version() < kLeastPeerClusterVersion)
    return "starting: the node waits for a majority of the nodes, to raise the cluster version";
  if (!started_) return "starting: the node is opening its data";
  if (const shard::Node* own = map_.map().node(identity_.node); !own || own->state == shard::NodeState::kJoining)
    return "starting: the node is joining its cluster";
  const Symptoms symptoms = liveness_.symptoms_of(identity_.node);
  if (symptoms.disk_stalled) return "disk stalled: the disk has not answered for an election timeout";
  if (symptoms.log_full) return "disk full: the log has no room";
  for (const auto& [group, replica] : replicas_.all())
    if (replica->halt() != nullptr) return replica->halt()->sentence(group, env_.clock.now());
  if (watches_.empty())
    if (auto sentence = missing_majority(shard::kMetaGroup)) return sentence;
  for (const auto& [group, watch] : watches_)
    if (auto sentence = missing_majority(group)) return sentence;
  for (const auto& [group, watch] : watches_)
    if (auto sentence = not_ready_reason_in(group, watch)) return sentence;
  return was_ready_ ? std::nullopt : pending_replacement();
}

std::optional<std::string> Health::missing_majority(GroupId group) const {
  const shard::Shard* shard = map_.map().shard(group);
  if (!shard) return std::nullopt;
  // A joint configuration needs a majority of both its old and its new voters.
  for (const shard::Role side : {shard::Role::kOutgoing, shard::Role::kIncoming}) {
    size_t voters = 0;
    size_t heard = 0;
    std::string silent;
    for (const shard::Member& member : shard->configuration()) {
      if (member.role != shard::Role::kVoter && member.role != side) continue;
      ++voters;
      if (liveness_.is_heard(member.replica.node))
        ++heard;
      else
        silent += fmt::format("{}n{}", silent.empty() ? "" : ", ", member.replica.node.value);
    }
    if (heard < raft::majority_of(voters))
      return fmt::format("no majority: {} needs {} of its {} voters, but this node does not hear {}",
                         shard::name_of_shard(group), raft::majority_of(voters), voters, silent);
  }
  return std::nullopt;
}

std::optional<std::string> Health::not_ready_reason_in(GroupId group, const Watch& watch) const {
  const replica::Replica* replica = replicas_.find(group);
  if (!replica) return std::nullopt;
  const raft::Status& status = replica->raft().status();
  if (watch.caught_up && !has_lost_leader(watch) && !status.suspect) return std::nullopt;
  const std::string name = shard::name_of_shard(group);
  if (!status.leader) return fmt::format("no leader: {} has none", name);
  if (status.suspect) return fmt::format("catching up: this node may have lost log entries of {}", name);
  return fmt::format("catching up: this node has not applied all of {} yet", name);
}

// A node that has lost its disk returns as the newest node, and takes the address of its predecessor. If a rolling
// update went on before the lost replicas exist again, it would stop a second voter of their groups.
std::optional<std::string> Health::pending_replacement() const {
  const shard::Map& map = map_.map();
  if (map.next_ids().node != identity_.node.next()) return std::nullopt;
  for (const auto& [group, shard] : map.shards())
    for (const shard::Member& member : shard.configuration())
      if (map.node(member.replica.node)->peer_address == shard::kNoAddress)
        return fmt::format(
            "catching up: n{0} is lost, and its replica of {1} is not replaced yet; `mneme cluster "
            "replace n{0}` does that now",
            member.replica.node.value, shard::name_of_shard(group));
  return std::nullopt;
}

}  // namespace mneme::node
