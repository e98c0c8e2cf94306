#include "core/transport/liveness.h"

#include <fmt/format.h>

#include "core/kv/entries/internal.h"

namespace mneme::node {

void Liveness::watch(NodeId node) {
  Neighbour& neighbour = neighbours_[node];
  neighbour.heard_at = env_.clock.now();
  neighbour.ever_heard = false;  // a former neighbour may have died since
  neighbour.watched = true;
}

void Liveness::heard(NodeId node) {
  Neighbour& neighbour = neighbours_[node];
  neighbour.heard_at = env_.clock.now();
  neighbour.ever_heard = true;
}

uint32_t Liveness::cluster_version_of(NodeId node) const {
  const auto found = neighbours_.find(node);
  return found == neighbours_.end() ? 0 : found->second.cluster_version;
}

void Liveness::note_symptoms(NodeId node, const Symptoms& symptoms) {
  if (symptoms == Symptoms()) {
    sick_.erase(node);
    return;
  }
  Sick& sick = sick_[node];
  if (!sick.symptoms.is_disabled()) sick.disabled_since = env_.clock.now();
  sick.symptoms = symptoms;
}

Symptoms Liveness::symptoms_of(NodeId node) const {
  const auto found = sick_.find(node);
  return found == sick_.end() ? Symptoms() : found->second.symptoms;
}

Duration Liveness::disabled_for(NodeId node) const {
  return symptoms_of(node).is_disabled() ? env_.clock.now() - sick_.at(node).disabled_since : Duration(0);
}

Duration Liveness::silent_for(NodeId node) const {
  const auto found = neighbours_.find(node);
  return found != neighbours_.end() && found->second.watched ? env_.clock.now() - found->second.heard_at : Duration(0);
}

bool Liveness::is_heard(NodeId node) const {
  const auto found = neighbours_.find(node);
  if (found == neighbours_.end() || !found->second.watched) return true;
  return found->second.ever_heard && env_.clock.now() - found->second.heard_at < config_.election_timeout;
}

Result<void> Liveness::check(const shard::Command& command, const shard::Map& map) const {
  if (const auto* set = std::get_if<shard::SetAddress>(&command)) {
    // silent_for(), not is_heard(): a leader that has just started has not heard from live nodes yet.
    if (set->peer_address != shard::kNoAddress || silent_for(set->node) >= config_.election_timeout) return {};
    return fail(ErrorCode::kUnavailable, fmt::format("the address is that of node {}, which is alive; use another one, "
                                                     "or remove node {} first",
                                                     set->node.value, set->node.value));
  }
  const auto* begin = std::get_if<shard::BeginOperation>(&command);
  const NodeId target = begin ? begin->action.target : NodeId();
  const shard::Node* node = map.node(target);
  if (!node) return {};  // apply() refuses it
  if (node->state != shard::NodeState::kUp)
    return fail(ErrorCode::kRefused,
                fmt::format("node {} is {}; choose one that is up", target.value, shard::name_of(node->state)));
  if (is_heard(target)) return {};
  return fail(ErrorCode::kRefused, fmt::format("node {} has been silent for {} ms; choose one that is alive",
                                               target.value, silent_for(target) / 1ms));
}

bool Liveness::refuse(const replica::Replica& replica, replica::Call& call) const {
  if (replica.group() != shard::kMetaGroup || replica.raft().status().role != raft::Role::kLeader) return false;
  for (const replica::Request* request : call.requests) {
    const auto encoded = kv::map_command_of(request->args());
    if (!encoded) continue;
    if (!shard::is_command<shard::BeginOperation>(*encoded) && !shard::is_command<shard::SetAddress>(*encoded))
      continue;
    const auto command = shard::decode_command(*encoded);
    if (!command) continue;  // apply() refuses it
    const shard::Map map = map_ahead(replica);
    Result<void> allowed = check(*command, map);
    // In a large cluster, a node that has just got its replica of the map is not connected to all others yet.
    const auto* begin = std::get_if<shard::BeginOperation>(&*command);
    const NodeId target = begin ? begin->action.target : NodeId();
    if (allowed && map.node(target) && target != replica.id().node() && !is_neighbour(target))
      allowed =
          fail(ErrorCode::kRefused,
               fmt::format("the new leader of the shard map has not heard from node {} yet; try again in a few seconds",
                           target.value));
    if (allowed) continue;
    for (replica::Request* refused : call.requests) {
      refused->text.clear();
      kv::put_failure(refused->text, allowed.error());
    }
    call.settle(replica::Outcome::kDone);
    return true;
  }
  return false;
}

}  // namespace mneme::node
