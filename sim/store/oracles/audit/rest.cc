// Checks the state in which a healed cluster comes to rest.
//
//   settling     All operations have ended, each shard has the replicas that it should have, no removed node runs, and
//                the files of removed replicas are gone.
//   resources    All counters of node::Usage are 0, and a node has only the files, connections and fibers that it and
//                its peers need.
//   convergence  At rest every replica on a running node has applied its leader's whole log, is not suspect, and has
//                no checkpoint left to take. The oracle has compared their digests at that index. The shard map names
//                the leader, and the group is quiescent if all its members run. No replica differs from a majority.
//
// Checks cause no events, so they do not change a run.

#include "sim/store/cluster/stored_state.h"
#include "sim/store/oracles/audit/audit.h"
#include "sim/store/oracles/growth.h"
#include "sim/store/oracles/parts.h"

namespace mneme::sim {

namespace {

class KvRest : public ClusterView {
 public:
  using ClusterView::ClusterView;

  std::optional<Finding> restless() const {
    if (const Violation work = unsettled()) return Finding{"settling", *work};
    if (cluster_.white_box)
      for (const GroupId group : replicas_.groups())
        if (auto finding = lags(group)) return finding;
    for (uint32_t n = 1; n <= nodes_.size(); ++n)
      if (auto finding = holds_resources(n)) return finding;
    for (uint32_t n = 1; n <= nodes_.size() && cluster_.white_box; ++n)
      if (const node::Server* node = cluster_.service(n))
        if (auto finding = recount(*node, /*is_at_rest=*/true).finding) return finding;
    return {};
  }

  // A file that a fault has damaged is no error: the node may not have needed it yet.
  Result<void> check_tables() const {
    for (const uint32_t n : cluster_.serving())
      for (const auto& replica : replicas_of(n)) {
        const Result<void> verified = verify_stored(world_.machine(n), replica->machine().table());
        if (!verified && (verified.error().code != ErrorCode::kCorrupt || damage_.is_intact(n, replica->group())))
          return corrupt("in group {} on n{}, {}", replica->group(), n, verified.error().message);
      }
    return {};
  }

 private:
  bool is_alive(NodeId id) const {
    const uint32_t n = nodes_.machine_of(id);
    return n != 0 && !nodes_.is_off(n) && !cluster_.is_lost(n);
  }

  Violation unsettled() const {
    if (cluster_.external_node) return {};  // their shard map is unknown
    if (auto left = left_files()) return left;
    if (auto left = damage_.unrepaired()) return left;
    for (uint32_t n = 1; n <= nodes_.size(); ++n)
      if (cluster_.is_retired(n) && world_.machine(n).running())
        return fmt::format("n{} was removed from the cluster, but still runs after a restart", n);
    if (!map_.cluster()) return "the meta group has not recorded the founding";
    if (map_.layout().staged) return fmt::format("reshard {} has not ended", map_.layout().attempts);
    for (uint32_t n = 1; n <= nodes_.size(); ++n) {
      const shard::Node* node = cluster_.is_serving(n) ? map_.node(nodes_.id(n)) : nullptr;
      if (world_.machine(n).running() && !damage_.is_wiped(n) &&
          (!nodes_.id(n) || (node && node->state == shard::NodeState::kJoining)))
        return fmt::format("n{} is still joining", n);
      if (node && node->peer_address != env::to_string(nodes_.address(n)))
        return fmt::format("the shard map has the old address {} of n{}", node->peer_address, n);
    }
    auto serves_or_has_left = [&](const auto& node) {
      return node.second.state == shard::NodeState::kRemoved || (is_alive(node.first) && serves(node.first));
    };
    if (map_.cluster_version() < kClusterVersion && std::ranges::all_of(map_.nodes(), serves_or_has_left))
      return fmt::format("the cluster stays at version {}, although all nodes support a higher one",
                         map_.cluster_version());
    size_t up = 0;
    for (const auto& [id, node] : map_.nodes()) up += node.state == shard::NodeState::kUp && is_alive(id);
    const bool balanced = options_[KvOption::balance] != 0 && up >= map_.replication_factor();
    for (const auto& [group, shard] : map_.shards())
      if (auto left = unsettled(shard, balanced)) return left;
    return balanced ? unused_node() : std::nullopt;
  }

  // The planner weighs replicas by size and load. Whatever the weights, it must use a node that has no replica at all,
  // unless the rack of that node has another one.
  Violation unused_node() const {
    auto shares_rack = [&](const auto& node) {
      return !node.rack.empty() && std::ranges::any_of(map_.nodes(), [&](const auto& other) {
        return other.first != node.id && other.second.rack == node.rack;
      });
    };
    uint32_t unused = 0;
    size_t max_count = 0;
    for (const uint32_t n : cluster_.serving()) {
      if (map_.node(nodes_.id(n))->state != shard::NodeState::kUp) continue;
      const size_t replicas = replicas_of(n).size();
      max_count = std::max(max_count, replicas);
      if (replicas == 0 && !shares_rack(*map_.node(nodes_.id(n)))) unused = n;
    }
    if (unused == 0 || max_count < 3) return {};
    return fmt::format("n{} has no replica, although another node has {}", unused, max_count);
  }

  Violation unsettled(const shard::Shard& shard, bool balanced) const {
    const uint64_t group = shard.group().value;
    if (const shard::Operation* pending = shard.pending())
      return fmt::format("operation {} on shard {} ({}) is at the step '{}'", pending->id, group,
                         text_of(pending->action), name_of(pending->step));
    if (is_joint(shard.configuration())) return fmt::format("shard {} is in a joint configuration", group);
    if (!balanced) return {};
    // Leaders report sizes only roughly, hence the margin.
    const auto too_large = size_of(KvOption::split_above) * limits::kKiB * 5 / 4;
    const bool is_only_shard = shard.slots.size() == kSlots;  // The only shard never splits by itself.
    for (const auto& replica : replicas_.replicas_on(shard.last_report.leader))
      if (replica->group() == shard.group() && replica->machine().bytes_used() > too_large && shard.slots.size() > 1 &&
          !is_only_shard && cluster_.serving().size() > 1)
        return fmt::format("shard {} has {} KiB and is not split", group,
                           replica->machine().bytes_used() / limits::kKiB);
    const size_t wanted = map_.replication_factor();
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
  Violation crowded_rack(const shard::Shard& shard) const {
    std::map<std::string, size_t> replicas;  // Indexed by rack.
    size_t max_count = 0;
    for (const shard::Member& member : shard.configuration())
      if (const std::string& rack = map_.node(member.replica.node)->rack; !rack.empty())
        max_count = std::max(max_count, ++replicas[rack]);
    for (const auto& [id, node] : map_.nodes())
      if (replicas[node.rack] + 2 <= max_count && node.state == shard::NodeState::kUp && is_alive(id) &&
          !member_on(shard.configuration(), id))
        return fmt::format("shard {} has {} replicas in one rack, although node {} has none", shard.group(), max_count,
                           id);
    return {};
  }

  // Describes files that a running node keeps for a group of which it has no replica, if there are any. Skips nodes
  // with a damaged log: they may not know any more which replicas they had.
  Violation left_files() const {
    for (uint32_t n = 1; n <= nodes_.size(); ++n) {
      Machine& machine = world_.machine(n);
      if (!machine.running() || damage_.is_damaged(n)) continue;
      for (const auto& replica : replicas_of(n))
        if (map_.is_retired(replica->group()) && !replica->is_retired())
          return fmt::format("n{} has a replica of the retired group {}", n, replica->group());
      for (GroupId group : shape_.all_groups())
        if (!nodes_.last_seen(n, group) && machine.disk().contains(fmt::format("group-{}", group)))
          return fmt::format("n{} has files of group {}, of which it has no replica", n, group);
    }
    return {};
  }

  // Returns 0 after damage, because a node keeps the files of replicas that its log has lost.
  size_t unused_files(uint32_t n) const {
    if (damage_.is_damaged(n)) return 0;
    std::set<uint64_t> used;
    auto use = [&](const std::shared_ptr<const storage::Version>& version) {
      if (version)
        for (const auto& file : version->files()) used.insert(file->info().number);
    };
    bool has_lost_node = false;
    for (uint32_t other = 1; other <= nodes_.size(); ++other)
      has_lost_node |= !nodes_.is_off(other) && !cluster_.is_serving(other);
    for (const auto& replica : replicas_of(n)) {
      // For a minute, a leader keeps the log that a silent follower needs, in files of the same folder.
      if (has_lost_node && replica->followers().retained_bytes() > 0) return 0;
      use(replica->machine().table().files());
      if (!replica->machine().table().summary()) use(replica->checkpointer().content().files);  // after FLUSHALL
    }
    const uint64_t files = world_.machine(n).disk().contents(std::string(storage::kSortedDirectory)).files;
    return files - std::min(files, used.size());
  }

  size_t loans_at(uint32_t n) const {
    const node::Server* server = cluster_.service(n);
    size_t loans = server != nullptr ? server->router.coordinator().open_attempts() : 0;
    for (const auto& replica : replicas_of(n)) {
      const kv::CommitState& state = replica->machine().table().commits;
      loans += replica->leads() ? state.locks.count() + state.records().size() : 0;
    }
    return loans;
  }

  std::optional<Finding> holds_resources(uint32_t n) const {
    const auto usage = cluster_.usage(n);
    if (!usage) return {};
    const size_t streams = world_.network().open_streams(n);
    const size_t peers = map_.nodes().size() - 1;
    // One fiber waits for the cluster version to rise, which a node that was lost before its upgrade prevents.
    const size_t waiting = map_.cluster_version() >= kClusterVersion ? 0 : 1;
    return first_beyond(
        n, " at rest",
        {{"clients", usage->clients},
         {"bytes of unfinished requests", usage->buffered_bytes},
         {"bytes of unsent replies", usage->unsent_bytes},
         {"connections without a proof", usage->unproven_peers},
         {"bytes in the queue to a peer", usage->peer_queue_bytes},
         {"forwarded requests in service", usage->forwards_served},
         {"forwarded requests without an outcome", usage->forwards_waiting},
         {"blocked clients", usage->waiters},
         {"places in the queues of blocked clients", usage->queued_waiters},
         {"locks, debts and open loans", loans_at(n)},
         {"bytes of subscriptions", usage->subscription_bytes},
         {"snapshot transfers", usage->snapshots},
         {"unsaved versions of the shard map", usage->unsaved_map_versions},
         {"open files", world_.machine(n).process()->disk->open_files(), kOwnFiles + usage->sorted_descriptors},
         {"fibers that read sorted files", usage->loaders},
         {"pinned keys", usage->pinned_keys},
         {"sorted files that no replica uses", unused_files(n)},
         {"connections", streams, 2 * peers},
         {"fibers", world_.scheduler().fibers_of(n), own_fibers(cluster_.config(n)) + waiting + peers + streams}});
  }

  // Reports a replica that has kept a difference from the majority (cluster/difference.h).
  Violation outvoted_replica(GroupId group) const {
    if (!replicas_.logs().differed.contains(group) || !map_.rules().is_newest()) return {};
    std::map<NodeId, int64_t> times;  // the only part of the state that may differ
    for (const ReplicaId member : shape_.configurations(group).front().members())
      for (const auto& replica : replicas_.replicas_on(member.node()))
        if (replica->group() == group && serves(member.node()))
          times[member.node()] = replica->machine().scripts().last_time_us;
    for (const auto& one : times) {
      const auto agrees = [&](ReplicaId voter) {
        return times.contains(voter.node()) && times.at(voter.node()) == one.second;
      };
      if (!shape_.has_majority(group, agrees)) continue;
      for (const auto& [node, time] : times)
        if (time != one.second)
          return fmt::format("n{} keeps its replica of group {}, which differs from the majority", node, group);
    }
    return {};
  }

  std::optional<Finding> lags(GroupId group) const {
    auto finding = [&](std::string summary) {
      return Finding{.property = "convergence", .summary = std::move(summary), .group = group};
    };
    const uint32_t leader = nodes_.leader_of(group);
    if (leader == 0) return finding(fmt::format("group {} has no leader", group));
    const LogIndex last = nodes_.last_seen(leader, group)->last;
    const std::vector<ReplicaId> members = shape_.configurations(group).front().members();
    auto is_served = [&](ReplicaId member) { return serves(member.node()); };
    for (const ReplicaId member : members) {
      if (!is_served(member)) continue;
      const uint32_t n = nodes_.machine_of(member.node());
      const raft::View* seen = nodes_.last_seen(n, group);
      if (!seen) return finding(fmt::format("n{} is a member of group {} but has no replica", n, group));
      if (seen->applied != last)
        return finding(fmt::format("n{} has applied group {} up to {}, but the leader's log ends at {}", n, group,
                                   seen->applied, last));
      if (seen->suspect) return finding(fmt::format("n{}'s replica of group {} is still suspect", n, group));
      for (const auto& replica : replicas_.replicas_on(member.node()))
        if (replica->group() == group && (replica->checkpointer().is_due() || replica->checkpointer().is_pinned()))
          return finding(fmt::format("n{} does not take the checkpoint of group {} that is due", n, group));
    }
    if (Violation kept = outvoted_replica(group)) return finding(std::move(*kept));
    const shard::Shard* shard = map_.shard(group);
    if (!shard || shard->last_report.term != nodes_.last_seen(leader, group)->term)
      return finding(fmt::format("the shard map does not know that n{} leads group {}", leader, group));
    auto is_quiescent = [&](ReplicaId member) { return replicas_.last_seen(member.node(), group)->quiescent; };
    // A single replica has no timer in any case.
    if (members.size() > 1 && std::ranges::all_of(members, is_served) && !std::ranges::all_of(members, is_quiescent))
      return finding(fmt::format("group {} is idle but does not become quiescent", group));
    return {};
  }
};

}  // namespace

std::optional<Finding> find_unrest(KvCluster& cluster) { return KvRest(cluster).restless(); }
Result<void> check_tables(KvCluster& cluster) { return KvRest(cluster).check_tables(); }

}  // namespace mneme::sim
