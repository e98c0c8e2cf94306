#include "sim/store/oracles/progress.h"

#include <fmt/format.h>

#include <algorithm>
#include <vector>

#include "core/replica/replica.h"

namespace mneme::sim {

KvProgress::KvProgress(World& world, const Options& options, const KvOracle& oracle, const KvNodes& nodes,
                       const KvDamage& damage, const KvCluster& cluster)
    : world_(world), options_(options), oracle_(oracle), nodes_(nodes), damage_(damage), cluster_(cluster) {}

uint64_t KvProgress::quorum_to_heal() const {
  if (!damage_.founded() || options_[KvOption::heal] == static_cast<int64_t>(Heal::kAll)) return ~uint64_t{0};
  uint64_t set = 0;
  std::vector<uint32_t> left;
  for (uint32_t n = 1; n <= nodes_.size(); ++n) {
    if (nodes_.is_off(n) || cluster_.is_lost(n) || damage_.is_damaged(n)) continue;
    set |= uint64_t{1} << n;
    left.push_back(n);
  }
  if (!can_progress(set, true)) return ~uint64_t{0};
  for (uint32_t i = 0; !left.empty(); ++i) {
    const auto at =
        left.begin() + static_cast<ptrdiff_t>(world_.fate().between(0, left.size() - 1, Choice::kPlan, 2, i));
    if (can_progress(set & ~(uint64_t{1} << *at), true)) set &= ~(uint64_t{1} << *at);
    left.erase(at);
  }
  CHECK(set != 0);
  return set;
}

bool KvProgress::can_progress(uint64_t machines, bool intact_only) const {
  // The oracle does not know the groups of external nodes, but here every node is a voter of each of them.
  if (cluster_.external_node && options_[KvOption::copies] >= nodes_.size()) {
    const GroupId any_group(UINT64_MAX);  // counts as split off from every group
    uint32_t up = 0;
    for (uint32_t n = 1; n <= nodes_.size(); ++n)
      up += (machines >> n & 1) != 0 && (!intact_only || damage_.is_intact(n, any_group));
    return up > nodes_.size() / 2;
  }
  // A founding group's replicas are known once one of them has started. Until then every machine may be needed.
  for (int64_t i = 0; i <= options_[KvOption::shards]; ++i)
    if (oracle_.shape().configurations(GroupId(shard::kMetaGroup.value + static_cast<uint64_t>(i))).empty())
      return machines == ~uint64_t{0};
  for (GroupId group : oracle_.groups())
    if (!oracle_.shape().has_majority(group, [&](ReplicaId replica) {
          const uint32_t n = nodes_.machine_of(replica.node());
          return (machines >> n & 1) != 0 && (!intact_only || n == 0 || damage_.is_intact(n, group));
        }))
      return false;
  for (const auto& [group, shard] : oracle_.shape().map().shards())
    if (!can_progress(machines, shard)) return false;
  return true;
}

bool KvProgress::can_progress(uint64_t machines, const shard::Shard& shard) const {
  const shard::Operation* operation = shard.pending();
  if (!operation || operation->step == shard::Step::kTransfer || operation->step == shard::Step::kSplit) return true;
  size_t voters = 0;
  size_t up = 0;
  auto count = [&](NodeId node) {
    ++voters;
    up += machines >> nodes_.machine_of(node) & 1;
  };
  for (const shard::Member& member : shard.configuration())
    if (member.role != shard::Role::kLearner && member.replica != operation->source &&
        member.replica != operation->target)
      count(member.replica.node);
  if (operation->target) count(operation->target.node);
  return up > voters / 2;
}

bool KvProgress::must_progress() const {
  // The founding needs all founders.
  for (uint32_t n = 1; n <= nodes_.founders(); ++n)
    if (cluster_.is_lost(n) && oracle_.groups().empty() && !cluster_.external_node) return false;
  for (GroupId group : oracle_.groups())
    if (!oracle_.shape().has_majority(group, [&](ReplicaId replica) {
          const uint32_t n = nodes_.machine_of(replica.node());
          if (n == 0 || cluster_.is_lost(n)) return false;
          const raft::View* seen = nodes_.last_seen(n, group);
          return damage_.is_intact(n, group) || (seen && !seen->suspect);
        }))
      return false;
  return true;
}

bool KvProgress::is_alive(NodeId id) const {
  const uint32_t n = nodes_.machine_of(id);
  return n != 0 && !nodes_.is_off(n) && !cluster_.is_lost(n);
}

std::optional<std::string> KvProgress::unsettled() const {
  if (cluster_.external_node) return {};  // their shard map is unknown
  if (auto left = left_files()) return left;
  if (auto left = damage_.unrepaired()) return left;
  for (uint32_t n = 1; n <= nodes_.size(); ++n)
    if (cluster_.is_retired(n) && world_.machine(n).running())
      return fmt::format("n{} was removed from the cluster, but still runs after a restart", n);
  const shard::Map& map = oracle_.shape().map();
  if (!map.cluster()) return "the meta group has not recorded the founding";
  for (uint32_t n = 1; n <= nodes_.size(); ++n) {
    const shard::Node* node = cluster_.is_serving(n) ? map.node(nodes_.id(n)) : nullptr;
    if (world_.machine(n).running() && !damage_.is_wiped(n) &&
        (!nodes_.id(n) || (node && node->state == shard::NodeState::kJoining)))
      return fmt::format("n{} is still joining", n);
    if (node && node->peer_address != env::to_string(nodes_.address(n)))
      return fmt::format("the shard map has the old address {} of n{}", node->peer_address, n);
  }
  auto serves_or_has_left = [&](const auto& node) {
    return node.second.state == shard::NodeState::kRemoved ||
           (is_alive(node.first) && cluster_.is_serving(nodes_.machine_of(node.first)));
  };
  if (map.cluster_version() < node::kClusterVersion && std::ranges::all_of(map.nodes(), serves_or_has_left))
    return fmt::format("the cluster stays at version {}, although all nodes support a higher one",
                       map.cluster_version());
  size_t up = 0;
  for (const auto& [id, node] : map.nodes()) up += node.state == shard::NodeState::kUp && is_alive(id);
  const bool balanced = options_[KvOption::balance] != 0 && up >= map.replication_factor();
  for (const auto& [group, shard] : map.shards())
    if (auto left = unsettled(shard, balanced)) return left;
  return balanced ? unused_node() : std::nullopt;
}

// The planner weighs replicas by size and load. Whatever the weights, it must use a node that has no replica at all,
// unless the rack of that node has another one.
std::optional<std::string> KvProgress::unused_node() const {
  const shard::Map& map = oracle_.shape().map();
  auto shares_rack = [&](const auto& node) {
    return !node.rack.empty() && std::ranges::any_of(map.nodes(), [&](const auto& other) {
      return other.first != node.id && other.second.rack == node.rack;
    });
  };
  uint32_t unused = 0;
  size_t most = 0;
  for (const uint32_t n : cluster_.serving()) {
    if (map.node(nodes_.id(n))->state != shard::NodeState::kUp) continue;
    const size_t replicas = oracle_.replicas_on(nodes_.id(n)).size();
    most = std::max(most, replicas);
    if (replicas == 0 && !shares_rack(*map.node(nodes_.id(n)))) unused = n;
  }
  if (unused == 0 || most < 3) return {};
  return fmt::format("n{} has no replica, although another node has {}", unused, most);
}

std::optional<std::string> KvProgress::unsettled(const shard::Shard& shard, bool balanced) const {
  const uint64_t group = shard.group().value;
  if (const shard::Operation* pending = shard.pending())
    return fmt::format("operation {} on shard {} ({}) is at the step '{}'", pending->id.value, group,
                       text_of(pending->action), name_of(pending->step));
  if (is_joint(shard.configuration())) return fmt::format("shard {} is in a joint configuration", group);
  if (!balanced) return {};
  // Leaders report sizes only roughly, hence the margin.
  const auto too_large = static_cast<uint64_t>(options_[KvOption::split_above]) * limits::kKiB * 5 / 4;
  const bool is_only_shard = shard.slots.size() == kSlots;  // which never splits by itself
  for (const auto& replica : oracle_.replicas_on(shard.last_report.leader))
    if (replica->group() == shard.group() && replica->machine().bytes_used() > too_large && shard.slots.size() > 1 &&
        !is_only_shard && cluster_.serving().size() > 1)
      return fmt::format("shard {} has {} KiB and is not split", group, replica->machine().bytes_used() / limits::kKiB);
  const size_t wanted = oracle_.shape().map().replication_factor();
  size_t alive = 0;
  for (const shard::Member& member : shard.configuration()) {
    if (member.role == shard::Role::kLearner) return fmt::format("shard {} has a learner", group);
    alive += is_alive(member.replica.node);
  }
  if (alive >= wanted && shard.configuration().size() <= wanted) return crowded_rack(shard);
  return fmt::format("shard {} has {} replicas, {} of them on running nodes, instead of {}", group,
                     shard.configuration().size(), alive, wanted);
}

// A replica must move if a node without one is in a rack with at least two fewer. A node without a rack is alone.
std::optional<std::string> KvProgress::crowded_rack(const shard::Shard& shard) const {
  const shard::Map& map = oracle_.shape().map();
  std::map<std::string, size_t> replicas;  // by rack
  size_t most = 0;
  for (const shard::Member& member : shard.configuration())
    if (const std::string& rack = map.node(member.replica.node)->rack; !rack.empty())
      most = std::max(most, ++replicas[rack]);
  for (const auto& [id, node] : map.nodes())
    if (replicas[node.rack] + 2 <= most && node.state == shard::NodeState::kUp && is_alive(id) &&
        !member_on(shard.configuration(), id))
      return fmt::format("shard {} has {} replicas in one rack, although node {} has none", shard.group().value, most,
                         id.value);
  return {};
}

// A sentence about files that a running node keeps for a group of which it has no replica, if there are any. Skips
// nodes with a damaged log: they may not know any more which replicas they had.
std::optional<std::string> KvProgress::left_files() const {
  for (uint32_t n = 1; n <= nodes_.size(); ++n) {
    Machine& machine = world_.machine(n);
    if (!machine.running() || damage_.is_damaged(n)) continue;
    for (GroupId group : oracle_.groups())
      if (!nodes_.last_seen(n, group) && machine.disk().contains(fmt::format("group-{}", group.value)))
        return fmt::format("n{} has files of group {}, of which it has no replica", n, group.value);
  }
  return {};
}

std::string KvProgress::account() const {
  std::string out;
  for (uint32_t n = 1; n <= nodes_.size(); ++n) {
    if (nodes_.is_off(n)) continue;
    const NodeId id = nodes_.id(n);
    out += id == NodeId(n) ? fmt::format("n{}  ", n) : fmt::format("n{} (node {})  ", n, id.value);
    out += cluster_.state(n) + "\n";
    for (GroupId group : oracle_.groups())
      if (const raft::View* seen = nodes_.last_seen(n, group))
        out += fmt::format(
            "  group {}: {} of term {}{}, leader {}, commit {}, applied {}, durable to {}, log {} to "
            "{}/{}\n",
            group.value, raft::name_of(seen->role), seen->term.value, seen->suspect ? ", suspect" : "",
            seen->leader ? fmt::format("n{}", seen->leader.node().value) : "unknown", seen->commit.value,
            seen->applied.value, seen->persisted.value, seen->first.value, seen->last.value, seen->last_term.value);
  }
  return out;
}

}  // namespace mneme::sim
