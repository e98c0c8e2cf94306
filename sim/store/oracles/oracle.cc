#include "sim/store/oracles/oracle.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/kv/entries/staging.h"
#include "core/replica/replica.h"
#include "sim/store/cluster/difference.h"
#include "sim/world/memory_ledger.h"

namespace mneme::sim {

namespace {

// With real sizes, such an entry would fit into neither a frame nor a record of the log. Changes of the map stay whole.
bool is_undivided_request(const raft::Entry& entry, const Tuning& tuning) {
  if (entry.kind != raft::EntryKind::kData) return false;
  const auto batch = kv::BatchReader::open(*entry.payload);
  const auto changes_map = [](const std::vector<std::string_view>& command) { return command[0] == "mneme.alter"; };
  return batch && batch->header().origin.node && batch->part().empty() &&
         kv::needs_staging(entry.payload_bytes(), batch->header().rules(), tuning) &&
         std::ranges::none_of(commands_of(entry), changes_map);
}

}  // namespace

void KvOracle::violate(GroupId group, std::string property, std::string summary) {
  if (found_ || !violated_) return;
  found_ = true;
  violated_({.property = std::move(property), .summary = std::move(summary), .group = group});
}

void KvOracle::sending(uint64_t stream, uint64_t nth, const kv::Origin& origin, size_t position) {
  const NotCounted not_counted;
  if (!violated_) return;
  for (const auto& observe : before_sending) observe(stream, origin);
  logs_.admitted[{stream, nth}].emplace_back(origin, position);
}

void KvOracle::started(NodeId node, GroupId id, const raft::Raft& raft, LogIndex applied, uint64_t digest) {
  const NotCounted not_counted;
  Group& group = groups_[id];
  replica_removed(node, id);
  replicas_.erase({node, id});
  group.replicas.insert(raft.status().id);
  running_.insert(node.value);
  shape_.in_force(id, raft.memberships().index(), raft.memberships().now());
  if (!violated_) return raft_changed(node, id, raft);
  if (auto wrong = group.cluster.restarted(raft)) return violate(id, "raft invariant", *wrong);
  if (auto wrong = check_suspect(node, id, raft.status())) return violate(id, "raft invariant", *wrong);
  // After a fault's difference, opened() compares, because only that call shows the replica's state.
  if (applied && logs_.differed.empty()) compare_digest(node, id, applied, digest);
  raft_changed(node, id, raft);
}

Violation KvOracle::check_suspect(NodeId node, GroupId group, const raft::Status& now) {
  const auto stopped = groups_[group].stopped.extract(node.value);
  if (!now.suspect) return {};
  const bool checkpoint = has_damaged_checkpoint(node, group);
  if (!damaged_.contains(node.value) && !checkpoint)
    return fmt::format("n{} is suspect, and nothing damaged its disk", node);
  if (!stopped || stopped.mapped().view.id != now.id || rolled_back_.contains(node.value)) return {};
  const raft::View& before = stopped.mapped().view;
  if (!before.suspect && !checkpoint && stopped.mapped().damaged_logs_found == damaged_logs_found())
    return fmt::format("n{} is suspect again, and has found no new damage", node);
  const raft::HardState durable = before.hard_durable;
  if (now.term < durable.term || (now.term == durable.term && durable.vote && now.vote != durable.vote))
    return fmt::format("n{} has lost its durable term {}, or its vote in it, to damage and goes on", node,
                       durable.term);
  return {};
}

void KvOracle::frame_refused(NodeId node, NodeId peer, const Error& why) {
  violate({}, "false alarm", fmt::format("n{} refuses an authentic frame of n{}: {}", node, peer, why.message));
}

// compare_digest() would have found any other difference earlier.
void KvOracle::digests_differ(NodeId node, GroupId group, LogIndex index) {
  if (logs_.differed.contains(group)) return;
  violate(group, "false alarm",
          fmt::format("n{} reports different digests of group {} at index {}", node, group, index));
}

// Two replicas with the difference may be a majority against one without it.
void KvOracle::setting_aside(NodeId node, GroupId group) {
  const auto differed = logs_.differed.find(group);
  if (differed == logs_.differed.end() || (!differed->second.contains(node) && differed->second.size() < 2))
    violate(group, "false alarm",
            fmt::format("n{} sets its replica of group {} aside, although no majority differs from it", node, group));
  if (!shape_.map().rules().is_newest())
    violate(group, "false alarm", fmt::format("n{} sets its replica of group {} aside during an upgrade", node, group));
}

bool KvOracle::note_difference(NodeId node, GroupId group) {
  if (logs_.differed.empty()) return false;
  const auto replica = replicas_[{node, group}].lock();
  if (!replica || !is_different(replica->machine().scripts().last_time_us)) return false;
  if (std::set<NodeId>& nodes = logs_.differed[group]; nodes.insert(node).second)
    after_difference_spread(nodes.size() == 1 ? node : NodeId(), group);
  return true;
}

void KvOracle::opened(const std::weak_ptr<const replica::Replica>& opened) {
  const auto replica = opened.lock();
  replicas_[{replica->id().node(), replica->group()}] = opened;
  if (before_comparing) before_comparing(*replica, " at its start");
  if (const kv::StateMachine& machine = replica->machine(); machine.applied() && !logs_.differed.empty())
    compare_digest(replica->id().node(), replica->group(), machine.applied(), machine.digest());
}

std::unique_ptr<replica::RaftObserver> KvOracle::observe_raft(const replica::Replica& replica,
                                                              const raft::Config& config) {
  const NotCounted not_counted;
  return observe_replica ? observe_replica(replica, config) : nullptr;
}

std::vector<std::shared_ptr<const replica::Replica>> KvOracle::replicas_on(NodeId node) const {
  std::vector<std::shared_ptr<const replica::Replica>> found;
  for (auto at = replicas_.lower_bound({node, {}}); at != replicas_.end() && at->first.first == node; ++at)
    if (auto replica = at->second.lock()) found.push_back(std::move(replica));
  return found;
}

void KvOracle::raft_changed(NodeId node, GroupId id, const raft::Raft& raft) {
  const NotCounted not_counted;
  // Fibers that a crash unwinds may still change their replica.
  if (found_ || !running_.contains(node.value)) return;
  const raft::View now = raft::view_of(raft);
  Group& group = groups_[id];
  auto [at, first] = group.last_seen.try_emplace(node.value, now);
  const bool configured = at->second.configuration != now.configuration || at->second.last_term != now.last_term;
  if (configured) shape_.in_force(id, now.configuration, raft.memberships().now());
  if ((now.leader && group.timed.insert(node.value).second) || first || configured) count_timed(id);
  if (!violated_) {
    at->second = now;
    return;
  }
  if (!first && now.role == raft::Role::kLeader && judge_proposal)
    for (LogIndex index = at->second.last.next(); index <= now.last; index = index.next()) {
      const raft::Entry& entry = raft.log().at(index);
      if (entry.term != now.term || (id != shard::kMetaGroup && entry.kind != raft::EntryKind::kConfig)) continue;
      if (auto wrong = judge_proposal(node, entry)) return violate(id, "target", *wrong);
    }
  if (first || at->second != now) {
    if (auto wrong = raft::check_state(raft, now)) return violate(id, "raft invariant", *wrong);
    if (auto wrong = first ? std::nullopt : raft::check_transition(at->second, raft, now))
      return violate(id, "raft invariant", *wrong);
    at->second = now;
  } else if (now.role != raft::Role::kLeader) {
    return;
  }
  if (auto wrong = group.cluster.observe(raft)) return violate(id, "raft invariant", *wrong);
  if (clock_of) group.lease_end[node.value] = raft.lease_end();
  if (auto wrong = check_leases(id, group)) return violate(id, "lease", *wrong);
  for (const auto& observer : after_step) observer();
  look_ahead(node, id);
}

Violation KvOracle::check_leases(GroupId id, const Group& group) const {
  for (const auto& [node, end] : group.lease_end) {
    const raft::View* own = end.ns == 0 ? nullptr : last_seen(NodeId(node), id);
    const Duration left = own && own->role == raft::Role::kLeader ? end - clock_of(NodeId(node)) : Duration();
    if (left <= Duration()) continue;
    auto lease = [&](uint64_t n) {
      return fmt::format("n{} has a lease of term {} for another {} us", n, own->term, left / 1us);
    };
    if (own->commit < group.applied)
      return fmt::format("index {} of group {} was applied; {}, and knows of {}", group.applied, id, lease(node),
                         own->commit);
    for (const auto& [other, seen] : group.last_seen)
      if (seen.role == raft::Role::kLeader && seen.term > own->term)
        return fmt::format("n{} leads group {} in term {}, while {}", other, id, seen.term, lease(node));
  }
  return {};
}

void KvOracle::count_timed(GroupId id) {
  const std::set<uint64_t>& timed = groups_[id].timed;
  lifetimes_.majority_runs(
      id, shape_.has_majority(id, [&](ReplicaId voter) { return timed.contains(voter.node().value); }), world_time());
}

void KvOracle::replica_removed(NodeId node, GroupId group) {
  groups_[group].last_seen.erase(node.value);
  if (groups_[group].timed.erase(node.value) > 0) count_timed(group);
}

void KvOracle::stopped(NodeId node) {
  for (auto& [id, group] : groups_) {
    if (const auto seen = group.last_seen.extract(node.value))
      group.stopped[node.value] = {seen.mapped(), damaged_logs_found()};
    if (group.timed.erase(node.value) > 0) count_timed(id);
  }
  running_.erase(node.value);
}

void KvOracle::rolled_back(NodeId node) {
  rolled_back_.insert(node.value);
  // The disk may bring back a replica that the node has removed since.
  for (auto& [id, group] : groups_)
    for (const ReplicaId replica : group.replicas)
      if (replica.node() == node) group.cluster.rolled_back(replica);
}

const raft::View* KvOracle::last_seen(NodeId node, GroupId id) const {
  auto group = groups_.find(id);
  if (group == groups_.end()) return nullptr;
  auto found = group->second.last_seen.find(node.value);
  return found == group->second.last_seen.end() ? nullptr : &found->second;
}

void KvOracle::compare_digest(NodeId node, GroupId group, LogIndex index, uint64_t digest, const char* event) {
  if (note_difference(node, group) || !violated_) return;
  if (before_comparing)
    if (const auto replica = replicas_[{node, group}].lock()) before_comparing(*replica, event);
  AgreedLogs::Applied& entry = logs_.at(group, index);
  // The state with which a split child begins belongs to no entry, so its digest is not known yet.
  if (entry.digest == 0) entry.digest = digest;
  if (entry.digest != digest)
    violate(group, "replica equality",
            fmt::format("n{} has another state of group {} than the first replica that applied "
                        "index {}",
                        node, group, index));
}

void KvOracle::applied(NodeId node, GroupId group, const raft::Entry& logged, uint64_t digest) {
  const NotCounted not_counted;
  // No other replica runs between the first deferred unit and the end of its entry.
  const uint64_t deferred = deferred_units() - std::exchange(seen_deferred_, deferred_units());
  const raft::Entry entry = logs_.joined(group, logged);
  if (auto wrong = shape_.applied(group, entry)) violate(group, "shape", *wrong);
  if (entry.index > groups_[group].applied && evicted_by)
    if (const auto replica = replicas_[{node, group}].lock())
      std::ranges::move(evicted_by(node, group, entry, replica->machine().table()), std::back_inserter(logs_.evicted));
  groups_[group].applied = std::max(groups_[group].applied, entry.index);
  if (!violated_) return;
  if (auto wrong = check_leases(group, groups_[group])) return violate(group, "lease", *wrong);
  if (after_apply) after_apply(group, entry);
  AgreedLogs::Applied& slot = logs_.at(group, entry.index);
  if (!slot.known) {
    const uint64_t known = slot.digest != 0 || note_difference(node, group) ? slot.digest : digest;
    // A copy, so that the node's memory is free when the node drops the entry.
    auto payload = entry.payload ? std::make_shared<const std::string>(*entry.payload) : nullptr;
    slot = {true, entry.kind, std::move(payload), known, world_time(), node, entry.term};
    slot.deferred = deferred;
    if (const auto replica = replicas_[{node, group}].lock()) {
      const kv::Table& table = replica->machine().table();
      if (is_undivided_request(logged, *table.tuning))
        violate(group, "resources",
                fmt::format("entry {} has a request of {} bytes that is not divided into parts", logged.index,
                            logged.payload_bytes()));
      slot.has_locks = !table.commits.locks.all().empty();
      if (const kv::Lock* lock = table.commits.locks.of_shard()) slot.shard_lock = *lock;
      for (const auto& observe : after_first_apply) observe(node, group, entry, table);
      if (auto wrong = commit_spec_.applied(group, entry, {table.commits, *table.shard, table.log_time_ms()}))
        violate(group, "locks", *wrong);
    }
  }
  compare_digest(node, group, entry.index, digest);
  look_ahead(node, group);
}

void KvOracle::look_ahead(NodeId node, GroupId group) {
  const auto replica = before_first_apply ? replicas_[{node, group}].lock() : nullptr;
  if (!replica || replica->machine().waiting() || replica->machine().applied() != groups_[group].applied) return;
  const raft::EntryLog& log = replica->raft().log();
  if (const LogIndex next = groups_[group].applied.next(); next >= log.first() && next <= log.last())
    before_first_apply(*replica, log.at(next));
}

void KvOracle::transaction_waits(const kv::TransactionId& transaction, GroupId participant) {
  if (auto wrong = commit_spec_.waits(transaction, participant)) violate(participant, "locks", *wrong);
}

void KvOracle::change_reported(NodeId node, const kv::ChangeList::Change* change) {
  const NotCounted not_counted;
  if (before_change_report) before_change_report(node, change);
}

void KvOracle::installed(NodeId node, GroupId group, LogIndex index, uint64_t digest) {
  compare_digest(node, group, index, digest, " after a snapshot");
  for (const auto& check : after_snapshot) check(node, group);
}

void KvOracle::shard_changed(NodeId node, GroupId group, LogIndex applied, const kv::ShardState& shard) {
  if (!violated_ || found_) return;
  if (auto wrong = shape_.shown(node, group, applied, shard)) violate(group, "shape", *wrong);
}

void KvOracle::read_served(NodeId node, GroupId group, const kv::Origin& origin, const Rules& rules, LogIndex applied,
                           size_t begin, size_t end) {
  const NotCounted not_counted;
  if (!violated_) return;
  Execution& read = logs_.reads[origin].emplace_back(Execution{.at = world_time(),
                                                               .node = node,
                                                               .group = group,
                                                               .index = applied,
                                                               .read = true,
                                                               .cluster_version = rules.version,
                                                               .begin = begin,
                                                               .end = end});
  const auto replica = replicas_[{node, group}].lock();
  if (!replica) return;
  const raft::View view = raft::view_of(replica->raft());
  read.term = view.term;
  read.leads = view.role == raft::Role::kLeader;
  read.committed_in_term = view.commit_term == view.term;
  read.lease = view.lease;
  if (const auto& log = logs_.groups[group]; !log.empty()) read.newest_term = log.back().term;
}

}  // namespace mneme::sim
