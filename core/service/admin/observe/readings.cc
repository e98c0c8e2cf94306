#include "core/service/admin/observe/readings.h"

#include <algorithm>

#include "core/kv/table/table.h"
#include "core/service/clients/write_admission.h"
#include "core/service/notify/blocking/waiter.h"

namespace mneme::node {

namespace {

void raise_to_lag(uint64_t& max_lag, LogIndex commit, LogIndex reached) {
  if (reached < commit) max_lag = std::max(max_lag, commit.value - reached.value);
}

}  // namespace

int64_t oldest_lock_ms(const replica::Replica& replica, Instant now) {
  const kv::Lock* oldest = replica.machine().store().commits.locks.oldest();
  return oldest != nullptr ? std::max<int64_t>(replica.clock().known(now).ms - oldest->at_ms, 0) : 0;
}

Readings take_readings(const Clients& clients) {
  Readings all;
  for (const auto& [group, replica] : clients.local.replicas.all()) {
    const raft::Raft& raft = replica->raft();
    const kv::StateMachine& machine = replica->machine();
    all.leaderless += !raft.status().leader;
    all.suspect += raft.status().suspect;
    all.checkpointing += replica->checkpointer().taking();
    raise_to_lag(all.apply_lag, raft.status().commit, machine.applied());
    all.keys += machine.table().totals().keys;
    all.evicted_keys += machine.expired().evicted_keys;
    all.cached_keys += machine.table().contents.keys.resident_keys();
    all.max_runs = std::max(all.max_runs, machine.table().files()->runs.size());
    all.compaction_debt_bytes += replica->checkpointer().compaction_debt_bytes();
    all.session_bytes += machine.sessions().bytes_used();
    all.script_bytes = std::max(all.script_bytes, machine.scripts().bytes());  // the shards share their sources
    if (raft.status().role != raft::Role::kLeader) continue;
    ++all.leading;
    all.locked_keys += machine.store().commits.locks.count();
    all.commit_records += machine.store().commits.records().size();
    all.oldest_lock_ms = std::max(all.oldest_lock_ms, oldest_lock_ms(*replica, clients.local.env.clock.now()));
    if (group != shard::kMetaGroup && machine.seal() == 0) all.led_keys += machine.table().totals().keys;
    const replica::Followers& followers = replica->followers();
    all.retained_log_bytes += followers.retained_bytes();
    for (const ReplicaId member : raft.memberships().now().members()) {
      if (member == replica->id()) continue;
      raise_to_lag(all.follower_lag[member.node()], raft.status().commit, raft.match_index(member));
      const replica::Repair* repair = followers.repair_of(member);
      if (repair == nullptr || !clients.local.peers.liveness.seems_alive(member.node())) continue;
      all.catch_up_bytes += repair->remaining_bytes();
      all.stalled_catch_ups += followers.is_stalled(member);
    }
  }
  return all;
}

DiskHealth disk_health(const Clients& clients) {
  const replica::SyncWatch& syncs = clients.local.storage.activity.syncs;
  const uint64_t free_bytes = clients.local.env.disk.free_bytes();
  return {.is_full = (memory_flags(clients) & kDiskFull) != 0 || syncs.lacks_space(),
          .slow_sync = syncs.slowest(clients.local.env.clock.now()),
          .free_bytes = free_bytes != UINT64_MAX ? std::optional(free_bytes) : std::nullopt};
}

std::vector<SickState> sick_states(const Clients& clients) {
  const Symptoms& own = clients.local.peers.sickness.own();
  return {{"disk_stalled", own.disk_stalled},
          {"disk_full", disk_health(clients).is_full},
          {"disk_slow", own.disk_slow && !own.disk_stalled},
          {"starved", own.starved},
          {"halted", std::ranges::any_of(clients.local.replicas.all(),
                                         [](const auto& one) { return one.second->halt() != nullptr; })},
          {"link_broken", own.cut_links != 0}};
}

size_t blocked_clients(const Clients& clients) {
  size_t blocked = clients.pause.waiting();
  for (const auto& [id, client] : clients.table) blocked += client->waiter != nullptr && client->waiter->is_blocked();
  return blocked;
}

size_t peer_queue_bytes(const Clients& clients) {
  size_t bytes = 0;
  for (const auto& link : clients.local.peers.connections.links()) bytes += link->outbox.bytes();
  return bytes;
}

}  // namespace mneme::node
