#include "core/service/monitoring/digest_watch.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/replica/observer.h"

namespace mneme::node {

namespace {

bool has_member_on(const replica::Replica* replica, NodeId node) {
  return replica != nullptr && replica->raft().memberships().now().on(node);
}

}  // namespace

void DigestWatch::report_mismatch(GroupId group, const DigestMismatch& mismatch) {
  std::string nodes;
  for (const NodeId node : mismatch.odd) nodes += fmt::format("{}n{}", nodes.empty() ? "" : ", ", node.value);
  env::log(local_.env.trace, env::Level::kError, "digest",
           "the replicas of {} differ at log index {}: the data on {} is not that of a majority; see `mneme cluster "
           "status`",
           shard::name_of_shard(group), mismatch.index.value, nodes);
  if (local_.config.observer) local_.config.observer->digests_differ(local_.identity.node, group, mismatch.index);
}

void DigestWatch::run(const StopReplica& set_aside) {
  env::Clock& clock = local_.env.clock;
  // The node's copy of the shard map may come from a replica that differed, also in an earlier process.
  const replica::Replica* meta = local_.replicas.find(shard::kMetaGroup);
  bool doubts_copy_of_map = meta != nullptr && meta->raft().status().suspect;
  const StopReplica set_aside_and_doubt = [&](GroupId group, LogIndex index) {
    doubts_copy_of_map |= group == shard::kMetaGroup;
    set_aside(group, index);
  };
  for (;;) {
    const Instant due = clock.now() + kIntervalTimeouts * local_.config.election_timeout;
    prompted_.wait_until(clock.timers(), due, [this] { return is_prompted_; });
    const bool was_prompted = std::exchange(is_prompted_, false);
    const std::set<NodeId> outvoted = compare_all(set_aside_and_doubt);
    meta = local_.replicas.find(shard::kMetaGroup);
    if (mismatches_.contains(shard::kMetaGroup)) {
      doubts_copy_of_map = true;
    } else if (meta != nullptr && !meta->raft().status().suspect &&
               meta->machine().map().version() == local_.map.version() && doubts_copy_of_map) {
      doubts_copy_of_map = false;
      check_copy_of_map(meta->machine().map());
    }
    // A prompted round prompts nobody; otherwise two nodes could prompt each other without end.
    if (!outvoted.empty() && !was_prompted) local_.peers.broadcast.ask(std::string(1, kRequestTag), &outvoted);
  }
}

std::string DigestWatch::answer(std::string_view request) {
  if (request.size() == 1) {
    is_prompted_ = true;
    prompted_.notify_one();
    return {};
  }
  const auto asker = Reader(request.substr(1)).id<NodeId>();
  std::string bytes;
  Writer out(bytes);
  out.id(local_.identity.node);
  for (const auto& [group, replica] : local_.replicas.all()) {
    if (!has_member_on(replica.get(), asker) || replica->raft().status().suspect) continue;
    for (const auto& [index, digest] : replica->digests()) {
      out.id(group);
      out.id(index);
      out.u64(digest);
    }
  }
  return bytes;
}

bool DigestWatch::may_repair(GroupId group) const {
  const Rules& rules = local_.map.map().rules();
  const shard::Shard* shard = local_.map.map().live_or_staged(group);
  if (!rules.is_newest()) return false;
  // The last nodes with the old release see an upgrade only in the pings of the others.
  return shard == nullptr || std::ranges::none_of(shard->configuration(), [&](const shard::Member& member) {
           return local_.peers.liveness.cluster_version_of(member.replica.node) > rules.version;
         });
}

// Suspends.
std::map<GroupId, DigestWatch::Gathered> DigestWatch::gather_digests() {
  const NodeId self = local_.identity.node;
  std::map<GroupId, Gathered> groups;
  std::set<NodeId> peers;
  for (const auto& [group, replica] : local_.replicas.all()) {
    groups[group] = {replica, {{self, replica->digests()}}};
    for (const ReplicaId member : replica->raft().memberships().now().members()) peers.insert(member.node());
  }
  std::string request(1, kRequestTag);
  Writer(request).id(self);
  for (const std::string& answer : local_.peers.broadcast.ask(request, &peers)) {
    Reader in(answer);
    const auto node = in.id<NodeId>();
    while (in.ok() && !in.at_end()) {
      const auto group = in.id<GroupId>();
      const auto index = in.id<LogIndex>();
      const uint64_t digest = in.u64();
      // A replica that has left its group may still exist.
      if (in.ok() && node != self && groups.contains(group) && has_member_on(local_.replicas.find(group), node))
        groups[group].digests[node][index] = digest;
    }
  }
  return groups;
}

// Returns the other nodes that should set a replica aside. Suspends.
std::set<NodeId> DigestWatch::compare_all(const StopReplica& set_aside) {
  std::set<NodeId> outvoted;
  for (const auto& [group, gathered] : gather_digests()) {
    const std::shared_ptr<const replica::Replica> own = gathered.own.lock();
    if (!own || own->is_retired()) continue;
    const DigestComparison comparison = compare_digests(gathered.digests);
    note(group, comparison);
    if (!comparison.mismatch || !may_repair(group)) continue;
    for (const auto& [node, digests] : gathered.digests) {
      const std::optional<LogIndex> index = outvoted_at(node, gathered.digests, own->raft().memberships().now());
      if (index && node == local_.identity.node)
        set_aside(group, *index);
      else if (index)
        outvoted.insert(node);
    }
  }
  std::erase_if(mismatches_, [&](const auto& entry) { return !local_.replicas.find(entry.first); });
  return outvoted;
}

void DigestWatch::note(GroupId group, const DigestComparison& comparison) {
  comparisons_ += comparison.compared.count(local_.identity.node);
  const auto known = mismatches_.find(group);
  if (comparison.mismatch) {
    const bool is_new = known == mismatches_.end();
    // While one replica is silent, the others may have no majority any more.
    if (!is_new && known->second.has_majority && !comparison.mismatch->has_majority) return;
    if (is_new || known->second.odd != comparison.mismatch->odd) report_mismatch(group, *comparison.mismatch);
    mismatches_[group] = *comparison.mismatch;
  } else if (known != mismatches_.end()) {
    for (const NodeId node : known->second.odd)
      if (!comparison.compared.contains(node) && has_member_on(local_.replicas.find(group), node)) return;
    mismatches_.erase(known);
    env::log(local_.env.trace, env::Level::kNotice, "digest", "the replicas of {} no longer differ",
             shard::name_of_shard(group));
  }
}

// Corrects this node's copy of the map, which otherwise only a newer version would replace. A difference raises no
// alarm, because the loads of shards change without a new version.
void DigestWatch::check_copy_of_map(const shard::Map& agreed) {
  if (agreed.digest() != local_.map.map().digest()) local_.map.correct(agreed);
}

}  // namespace mneme::node
