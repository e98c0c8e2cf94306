#include "sim/store/oracles/rest.h"

#include <fmt/format.h>

#include "core/replica/replica.h"
#include "sim/store/cluster/stored_state.h"
#include "sim/store/oracles/claims/recount.h"
#include "sim/world/network.h"

namespace mneme::sim {

namespace {

constexpr size_t kOwnFiles = 4;      // the current segment of the log, the next one, and the two anchors
constexpr size_t kPassingFiles = 4;  // open for a moment: the map, the identity, the file of peers, older segments
constexpr size_t kOwnFibers = 30;    // that Node::run() starts, and a few to spare

// With --founders, one more fiber retires replaced nodes.
size_t own_fibers(const node::Config& config) { return kOwnFibers + (config.founders.empty() ? 0 : 1); }

struct Amount {
  std::string_view what;
  size_t value;
  size_t bound = 0;
};

std::optional<Finding> first_beyond(uint32_t machine, std::string_view when, std::initializer_list<Amount> amounts) {
  for (const auto& [what, value, bound] : amounts)
    if (value > bound)
      return Finding{"resources", fmt::format("n{} has {} {}; the bound{} is {}", machine, value, what, when, bound)};
  return {};
}

}  // namespace

std::optional<Finding> KvRest::beyond_bound(uint32_t n) const {
  const auto usage = cluster_.usage(n);
  // A crash ends the connections at once, and the fibers a moment later.
  if (!usage || world_.machine(n).unwinding()) return {};
  const Tuning& tuning = cluster_.tuning();
  const size_t groups = oracle_.groups().size();
  // A group may be writing a checkpoint, compaction writes one file, and so does each snapshot that is received.
  const size_t files = kOwnFiles + kPassingFiles + groups + 1 + tuning.snapshot_transfers + usage->sorted_descriptors;
  // A connection has a fiber that reads, one that writes, and one for each shard that its batch concerns. For each peer
  // there is a link, and each group may have a snapshot waiting for it.
  const size_t fibers = own_fibers(cluster_.config(n)) + world_.network().open_streams(n) * (2 + groups) +
                        nodes_.size() * (1 + groups) + usage->forwards_served + usage->loaders;
  if (auto finding = too_much_uncommitted(n)) return finding;
  return first_beyond(n, "",
                      {{"connections without a proof", usage->unproven_peers, tuning.unproven_peers},
                       {"forwarded requests in service", usage->forwards_served, tuning.forwards},
                       {"descriptors for reading sorted files", usage->sorted_descriptors, tuning.open_files},
                       {"fibers that read sorted files", usage->loaders, 2 * tuning.loaders},
                       {"open files", world_.machine(n).process()->disk->open_files(), files},
                       {"fibers", world_.scheduler().fibers_of(n), fibers},
                       {"applied versions of the shard map that it does not use", usage->unused_map_versions}});
}

// For each replica of the node that leads, counts the uncommitted bytes in its log. They must be within the bound,
// unless they are a single proposal.
std::optional<Finding> KvRest::too_much_uncommitted(uint32_t n) const {
  for (const auto& replica : oracle_.replicas_on(nodes_.id(n))) {
    if (!nodes_.last_seen(n, replica->group())) continue;
    const raft::View now = raft::view_of(replica->raft());
    if (now.role != raft::Role::kLeader) continue;
    size_t proposals = 0, bytes = 0;
    for (LogIndex index = now.commit.next(); index <= now.last; index = index.next()) {
      const raft::Entry& entry = replica->raft().log().at(index);
      if (entry.term != now.term || entry.kind != raft::EntryKind::kData) continue;
      ++proposals;
      bytes += entry.payload_bytes();
    }
    const size_t bound = proposals > 1 ? static_cast<size_t>(options_[KvOption::uncommitted]) : bytes;
    if (auto finding = first_beyond(n, "", {{"uncommitted bytes in one group", bytes, bound}})) return finding;
  }
  return {};
}

std::optional<Finding> KvRest::waits_in_vain(uint32_t n) const {
  const auto usage = cluster_.usage(n);
  // In a large cluster a node closes unused connections itself, and replies still arrive then.
  if (!usage || !cluster_.is_fully_connected()) return {};
  return first_beyond(n, "", {{"forwarded requests that wait for a lost connection", usage->forwards_stranded}});
}

// Not after damage: a node keeps the files of replicas that its log has lost.
size_t KvRest::unused_files(uint32_t n) const {
  if (damage_.is_damaged(n)) return 0;
  std::set<uint64_t> used;
  auto use = [&](const std::shared_ptr<const storage::Version>& version) {
    if (version)
      for (const auto& file : version->files()) used.insert(file->info().number);
  };
  for (const auto& replica : oracle_.replicas_on(nodes_.id(n))) {
    use(replica->machine().table().files());
    if (!replica->machine().table().summary()) use(replica->checkpointer().content().files);  // after FLUSHALL
  }
  const uint64_t files = world_.machine(n).disk().contents(std::string(storage::kSortedDirectory)).files;
  return files - std::min(files, used.size());
}

std::optional<Finding> KvRest::holds_resources(uint32_t n) const {
  const auto usage = cluster_.usage(n);
  if (!usage) return {};
  const size_t streams = world_.network().open_streams(n);
  const size_t peers = oracle_.shape().map().nodes().size() - 1;
  // One fiber waits for the cluster version to rise, which a node that was lost before its upgrade prevents.
  const size_t raising = oracle_.shape().map().cluster_version() < node::kClusterVersion ? 1 : 0;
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
       {"bytes of subscriptions", usage->subscription_bytes},
       {"snapshot transfers", usage->snapshots},
       {"unsaved versions of the shard map", usage->unsaved_map_versions},
       {"open files", world_.machine(n).process()->disk->open_files(), kOwnFiles + usage->sorted_descriptors},
       {"fibers that read sorted files", usage->loaders},
       {"pinned keys", usage->pinned_keys},
       {"sorted files that no replica uses", unused_files(n)},
       {"connections", streams, 2 * peers},
       {"fibers", world_.scheduler().fibers_of(n), own_fibers(cluster_.config(n)) + raising + peers + streams}});
}

std::optional<Finding> KvRest::lags(GroupId group) const {
  auto finding = [&](std::string summary) {
    return Finding{.property = "convergence", .summary = std::move(summary), .group = group};
  };
  const uint32_t leader = nodes_.leader_of(group);
  if (leader == 0) return finding(fmt::format("group {} has no leader", group.value));
  const LogIndex last = nodes_.last_seen(leader, group)->last;
  const std::vector<ReplicaId> members = oracle_.shape().configurations(group).front().members();
  auto serves = [&](ReplicaId member) {
    const uint32_t n = nodes_.machine_of(member.node());
    return n != 0 && cluster_.is_serving(n);
  };
  for (const ReplicaId member : members) {
    if (!serves(member)) continue;
    const uint32_t n = nodes_.machine_of(member.node());
    const raft::View* seen = nodes_.last_seen(n, group);
    if (!seen) return finding(fmt::format("n{} is a member of group {} but has no replica", n, group.value));
    if (seen->applied != last)
      return finding(fmt::format("n{} has applied group {} up to {}, but the leader's log ends at {}", n, group.value,
                                 seen->applied.value, last.value));
    if (seen->suspect) return finding(fmt::format("n{}'s replica of group {} is still suspect", n, group.value));
    for (const auto& replica : oracle_.replicas_on(member.node()))
      if (replica->group() == group && (replica->checkpointer().is_due() || replica->checkpointer().is_pinned()))
        return finding(fmt::format("n{} does not take the checkpoint of group {} that is due", n, group.value));
  }
  const shard::Shard* shard = oracle_.shape().map().shard(group);
  if (!shard || shard->last_report.term != nodes_.last_seen(leader, group)->term)
    return finding(fmt::format("the shard map does not know that n{} leads group {}", leader, group.value));
  auto is_quiescent = [&](ReplicaId member) { return oracle_.last_seen(member.node(), group)->quiescent; };
  // A single replica has no timer in any case.
  if (members.size() > 1 && std::ranges::all_of(members, serves) && !std::ranges::all_of(members, is_quiescent))
    return finding(fmt::format("group {} is idle but does not become quiescent", group.value));
  return {};
}

Result<void> KvRest::check_tables() const {
  for (const uint32_t n : cluster_.serving())
    for (const auto& replica : oracle_.replicas_on(nodes_.id(n))) {
      const Result<void> verified = StoredState(world_.machine(n), replica->machine()).verify();
      if (!verified && (verified.error().code != ErrorCode::kCorrupt || damage_.is_intact(n, replica->group())))
        return fail(ErrorCode::kCorrupt,
                    fmt::format("in group {} on n{}, {}", replica->group().value, n, verified.error().message));
    }
  return {};
}

std::optional<Finding> KvRest::restless(bool replicas) const {
  if (replicas)
    for (const GroupId group : oracle_.groups())
      if (auto finding = lags(group)) return finding;
  for (uint32_t n = 1; n <= nodes_.size(); ++n)
    if (auto finding = holds_resources(n)) return finding;
  for (uint32_t n = 1; n <= nodes_.size() && replicas; ++n)
    if (const node::Server* node = cluster_.service(n))
      if (auto finding = Recount(*node, Recount::kAtRest).finding()) return finding;
  return {};
}

}  // namespace mneme::sim
