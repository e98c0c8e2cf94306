#include "core/service/admin/observe/digest_watch.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/replica/observer.h"

namespace mneme::node {

namespace {

bool has_member_on(const replica::Replica* replica, NodeId node) {
  if (replica == nullptr) return false;
  const std::vector<ReplicaId> members = replica->raft().memberships().now().members();
  return std::ranges::any_of(members, [&](ReplicaId member) { return member.node() == node; });
}

}  // namespace

void DigestWatch::report_mismatch(GroupId group, const DigestMismatch& mismatch) {
  std::string nodes;
  for (const NodeId node : mismatch.odd) nodes += fmt::format("{}n{}", nodes.empty() ? "" : ", ", node.value);
  env::log(env_.trace, env::Level::kError, "digest",
           "the replicas of {} differ at log index {}: the data on {} is not that of a majority; see `mneme cluster "
           "status`",
           shard::name_of_shard(group), mismatch.index.value, nodes);
  if (config_.observer) config_.observer->digests_differ(identity_.node, group, mismatch.index);
}

void DigestWatch::run() {
  for (;;) {
    env_.clock.sleep_for(env_.scheduler, kIntervalTimeouts * config_.election_timeout);
    if (map_.map().rules().digest_comparison) compare_all();
  }
}

std::string DigestWatch::answer(std::string_view question) const {
  const auto asker = Reader(question.substr(1)).id<NodeId>();
  std::string bytes;
  Writer out(bytes);
  out.id(identity_.node);
  for (const auto& [group, replica] : replicas_.all()) {
    if (!has_member_on(replica.get(), asker)) continue;
    for (const auto& [index, digest] : replica->digests()) {
      out.id(group);
      out.id(index);
      out.u64(digest);
    }
  }
  return bytes;
}

void DigestWatch::compare_all() {
  const NodeId self = identity_.node;
  std::map<GroupId, GroupDigests> groups;
  std::set<NodeId> peers;
  for (const auto& [group, replica] : replicas_.all()) {
    groups[group][self] = replica->digests();
    for (const ReplicaId member : replica->raft().memberships().now().members()) peers.insert(member.node());
  }
  std::string question(1, kQuestion);
  Writer(question).id(self);
  for (const std::string& answer : broadcast_.ask(question, &peers)) {
    Reader in(answer);
    const auto node = in.id<NodeId>();
    while (in.ok() && !in.at_end()) {
      const auto group = in.id<GroupId>();
      const auto index = in.id<LogIndex>();
      const uint64_t digest = in.u64();
      // A replica that has left its group may still exist.
      if (in.ok() && has_member_on(replicas_.find(group), node)) groups[group][node][index] = digest;
    }
  }
  for (const auto& [group, digests] : groups) note(group, compare_digests(digests));
  std::erase_if(mismatches_, [&](const auto& entry) { return !replicas_.find(entry.first); });
}

void DigestWatch::note(GroupId group, DigestComparison comparison) {
  comparisons_ += comparison.compared.count(identity_.node);
  const auto known = mismatches_.find(group);
  if (comparison.mismatch) {
    const bool is_new = known == mismatches_.end();
    // While one replica is silent, the others may have no majority any more.
    if (!is_new && known->second.has_majority && !comparison.mismatch->has_majority) return;
    if (is_new || known->second.odd != comparison.mismatch->odd) report_mismatch(group, *comparison.mismatch);
    mismatches_[group] = std::move(*comparison.mismatch);
  } else if (known != mismatches_.end()) {
    for (const NodeId node : known->second.odd)
      if (!comparison.compared.contains(node) && has_member_on(replicas_.find(group), node)) return;
    mismatches_.erase(known);
    env::log(env_.trace, env::Level::kNotice, "digest", "the replicas of {} no longer differ",
             shard::name_of_shard(group));
  }
}

}  // namespace mneme::node
