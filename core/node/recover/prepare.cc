#include "core/node/recover/prepare.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/cluster/config.h"
#include "core/cluster/incarnation.h"
#include "core/kv/machine/checkpoint.h"
#include "core/kv/state/session_id.h"
#include "core/raft/configuration.h"
#include "core/store/sites.h"

namespace mneme::node::recover {

namespace {

// The meta group's log skips this many indexes, because lost entries may have opened sessions that clients still use.
constexpr uint64_t kSkippedMetaIndexes = uint64_t{1} << 28;

struct NewGroup {
  GroupId group;
  NodeId node;
  shard::SlotSet slots;
  std::shared_ptr<kv::StateMachine> machine;  // Null if the shard is unavailable.
};

std::shared_ptr<kv::StateMachine> empty_machine(const Survivor& owner, LogIndex index, const kv::ShardState& shard) {
  auto machine = std::make_shared<kv::StateMachine>(owner.storage.resources);
  machine->saver.restore(std::make_shared<kv::Summary>(kv::Summary{.index = index, .shard = shard}),
                         std::make_shared<storage::Version>());
  return machine;
}

void make_only_voter(kv::StateMachine& machine, NodeId node) {
  const raft::Configuration alone{.voters = {ReplicaId(node, kNewGeneration)}, .generation = kNewGeneration};
  machine.configure(machine.applied().next(), raft::encode(alone));
}

void end_sessions(kv::SessionTable& sessions, SessionId before) {
  sessions.sweep(INT64_MAX, SIZE_MAX);
  sessions.restore_forgotten(before);
}

shard::Shard map_entry(const NewGroup& group) {
  return {.slots = group.slots,
          .last_report = {.group = group.group,
                          .epoch = group.machine ? group.machine->shard().epoch : Epoch(1),
                          .configuration = {{{group.node, kNewGeneration}, shard::Role::kVoter}},
                          .next_generation = kNewGeneration + 1}};
}

std::vector<shard::Node> new_nodes(const shard::Map& old_map, const Survivors& survivors) {
  std::vector<shard::Node> nodes;
  for (const auto& [id, node] : old_map.nodes())
    if (!survivors.contains(id)) nodes.emplace_back(node).state = shard::NodeState::kRemoved;
  for (const auto& [id, survivor] : survivors) {
    const std::string unknown(shard::kNoAddress);  // the node tells its address when it starts
    shard::Node node = old_map.node(id) ? *old_map.node(id) : shard::Node{id, {}, unknown, unknown};
    node.incarnation = survivor.identity.incarnation;
    node.state = shard::NodeState::kUp;
    nodes.push_back(std::move(node));
  }
  return nodes;
}

// The placeholder is draining, so that it gets no replicas and does not count for the replication factor.
shard::Node placeholder_node(NodeId id, ClusterId cluster) {
  const std::string address(kPlaceholderAddress);
  return {id, make_incarnation(kClusterVersion, cluster.value), address, address, {}, shard::NodeState::kDraining};
}

}  // namespace

Result<std::map<NodeId, Journal>> prepare(Plan plan, const shard::Map& old_map, Survivors& survivors,
                                          const ShowProgress& progress) {
  const Survivor& first = survivors.begin()->second;
  const ClusterId cluster(fold(old_map.cluster().value, first.env.random.draw(Site::kIncarnation, 0, 0)) | 1);
  plan.report.cluster = cluster;
  const LogIndex meta_index(plan.last_meta_index.value + kSkippedMetaIndexes);
  const NodeId placeholder = std::max(old_map.next_ids().node, survivors.rbegin()->first.next());

  std::vector<NewGroup> groups{
      {shard::kMetaGroup, first.identity.node, {}, empty_machine(first, meta_index, {Epoch(1), Epoch(1), {}})}};
  for (size_t i = 0; i < plan.machines.size(); ++i) {
    const ShardReport& each = plan.report.shards[i];
    // With a checkpoint at index 1, the node would mistake its first checkpoint of the old cluster for this one, if
    // somebody copied that file back.
    if (each.verdict == Verdict::kEmptied)
      plan.machines[i] = empty_machine(survivors.at(each.node), meta_index, plan.machines[i]->shard());
    groups.push_back({each.group, each.node ? each.node : placeholder, shard::SlotSet(each.slots), plan.machines[i]});
  }
  std::vector<shard::Shard> shards;
  for (const NewGroup& group : groups) {
    if (group.machine) {
      make_only_voter(*group.machine, group.node);
      end_sessions(group.machine->sessions(), kv::first_session_at(meta_index, old_map.rules().lock_escalation));
    }
    shards.push_back(map_entry(group));
  }
  std::vector<shard::Node> nodes = new_nodes(old_map, survivors);
  if (std::erase_if(groups, [](const NewGroup& group) { return !group.machine; }) > 0)
    nodes.push_back(placeholder_node(placeholder, cluster));
  std::string map;
  TRY(old_map.successor(cluster, nodes, shards)).encode(map);
  TRY(groups.front().machine->saver.restore_map(map));

  std::map<NodeId, Journal> journals;
  for (const auto& [id, survivor] : survivors)
    journals[id] = {.identity = {id, survivor.identity.incarnation, cluster, {}}, .map = map, .report = plan.report};
  for (const NewGroup& group : groups) {
    Survivor& owner = survivors.at(group.node);
    progress(fmt::format("{}: writing {}", owner.name, shard::name_of_shard(group.group)));
    storage::Pace pace;
    const kv::Checkpoint checkpoint = TRY(kv::flush(*group.machine, Term(1), owner.storage.files, group.group, pace));
    journals[group.node].manifests[group.group] = checkpoint.manifest();
  }
  return journals;
}

}  // namespace mneme::node::recover
