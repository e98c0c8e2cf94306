#include "core/service/clients/write_admission.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>

#include "core/kv/replies/errors.h"
#include "core/kv/table/table.h"
#include "core/service/clients/clients.h"
#include "core/service/routing/scatter.h"
#include "core/store/probes.h"

namespace mneme::node {

namespace {

constexpr Duration kRoomPoll = 10ms;  // of a write that waits for compaction
constexpr Duration kLongestDeletionWait = 1s;

// In a joint configuration, of both the old and the new voters.
bool is_majority(const shard::Shard& shard, const auto& counts) {
  return std::ranges::all_of(std::array{shard::Role::kOutgoing, shard::Role::kIncoming}, [&](shard::Role side) {
    int margin = 0;
    for (const shard::Member& member : shard.configuration())
      if (member.role == shard::Role::kVoter || member.role == side) margin += counts(member.replica.node) ? 1 : -1;
    return margin > 0;
  });
}

// kMemoryFull if a voter of the shard has that flag. kDiskFull if one has that, and the voters that are alive and have
// room are no majority. The same holds for kReserveLow.
uint8_t flags_of_voters(const Clients& clients, const shard::Shard& shard) {
  const auto flags_of = [&](NodeId node) {
    return node == clients.local.identity.node ? clients.memory.own_flags()
                                               : clients.local.peers.map_gossip.memory_flags_of(node);
  };
  const auto has_room = [&](NodeId node) {
    return (flags_of(node) & kDiskFull) == 0 && clients.local.peers.liveness.seems_alive(node);
  };
  uint8_t flags = 0;
  for (const shard::Member& member : shard.configuration())
    if (member.role != shard::Role::kLearner) flags |= flags_of(member.replica.node);
  const auto has_reserve = [&](NodeId node) {
    return (flags_of(node) & kReserveLow) == 0 && clients.local.peers.liveness.seems_alive(node);
  };
  if (!is_majority(shard, has_reserve)) return flags & (kMemoryFull | kDiskFull | kReserveLow);
  return flags & (is_majority(shard, has_room) ? kMemoryFull : kMemoryFull | kDiskFull);
}

// The same by the pings of the shard's leader, which speak of all shards that it leads. So its kVoterDiskFull counts
// only if this node gets no pings from some member.
uint8_t flags_by_leader(const Clients& clients, const shard::Shard& shard) {
  const bool hears_all = std::ranges::all_of(shard.configuration(), [&](const shard::Member& member) {
    return member.replica.node == clients.local.identity.node ||
           clients.local.peers.liveness.is_neighbour(member.replica.node);
  });
  const uint8_t flags = clients.local.peers.map_gossip.memory_flags_of(shard.last_report.leader);
  return (flags & (hears_all ? kVoterFull : kVoterFull | kVoterDiskFull | kVoterReserveLow)) >> 1;
}
static_assert(kVoterFull == kMemoryFull << 1 && kVoterDiskFull == kDiskFull << 1 &&
              kVoterReserveLow == kReserveLow << 1);

// This node's flags. If the disk has just become full, also asks for the review that logs it and makes room, which
// would otherwise come only seconds later. Deletions fill a disk, too.
uint8_t flags_for_write(const Clients& clients) {
  const uint8_t own = clients.memory.own_flags();
  if ((own & kDiskFull) != 0 && !clients.local.storage.is_short_of_space) clients.local.storage.ask_for_review();
  return own;
}

// Whether the cluster makes room by eviction, and this node's files have garbage that it will soon drop, or just has.
bool is_freeing_evicted_keys(const Clients& clients) {
  const LocalNode& local = clients.local;
  if (!local.map.map().eviction().evicts()) return false;
  if ((clients.memory.own_flags() & kDiskFull) != 0 && !clients.memory.disk.is_full()) return true;
  uint64_t live_bytes = 0;
  for (const auto& [group, replica] : local.replicas.all()) {
    if (replica->checkpointer().is_merging() || replica->checkpointer().taking()) return true;
    live_bytes += replica->machine().table().totals().entry_bytes;
  }
  return local.storage.files.counts().bytes > 2 * live_bytes + limits::kMiB;
}

// Each shard gets a copy of a command about all keys, and copies it again.
std::optional<std::string> refusal_for_copies(const Clients& clients, kv::Args args) {
  const size_t bytes = kv::BatchBuilder::encoded_size(args);
  if (bytes <= limits::kMaxKeyBytes) return std::nullopt;
  const size_t shards = clients.local.map.map().data_shards();
  const replica::Storage& storage = clients.local.storage;
  const size_t needed = 2 * bytes * shards + storage.account.bytes(replica::Consumer::kRequests);
  if (shards <= 1 || needed <= storage.read_budget.bytes) return std::nullopt;
  return fmt::format("OOM a command of {} bytes for all {} shards exceeds the memory that is free for requests", bytes,
                     shards);
}

}  // namespace

uint8_t memory_flags(const Clients& clients) {
  if (!clients.local.ready) return 0;
  uint8_t flags = clients.memory.own_flags();
  if (!clients.local.peers.map_gossip.hears_of_full_node()) return flags;
  for (const auto& [group, replica] : clients.local.replicas.all()) {
    const shard::Shard* shard = clients.local.map.map().shard(group);
    if (replica->raft().status().role == raft::Role::kLeader && shard) flags |= flags_of_voters(clients, *shard) << 1;
  }
  return flags;
}

std::optional<std::string> refusal_for_room(Clients& clients, const kv::CommandSpec& spec, kv::Args args,
                                            uint8_t* batch_flags) {
  if (is_for_all_shards(spec) && clients.local.ready)
    if (auto refusal = refusal_for_copies(clients, args)) return refusal;
  if (!spec.is(kv::kDenyOom) || !clients.local.ready) return std::nullopt;
  if (!spec.is(kv::kDrains) && !spec.is(kv::kMeta) && !clients.data_bound.admits()) {
    if (!spec.is(kv::kScript) || batch_flags == nullptr) return std::string(kAboveMaxData);
    *batch_flags |= kv::kOnFullDisk;
  }
  const uint8_t own = flags_for_write(clients);
  if (own == 0 && !clients.local.peers.map_gossip.hears_of_full_node()) return std::nullopt;
  uint8_t flags = 0;
  auto look_at = [&](GroupId group) {
    if (clients.local.replicas.find(group)) flags |= own & kMemoryFull;
    if (const shard::Shard* shard = clients.local.map.map().shard(group))
      flags |= flags_of_voters(clients, *shard) | flags_by_leader(clients, *shard);
  };
  Env& env = clients.local.env;
  for (const Instant until = env.clock.now() + clients.local.config.request_timeout;; flags = 0) {
    if (kv::slot_of_command(spec, args, clients.local.map.map().slot_rules()) == kv::kNoSlot)
      look_at(spec.is(kv::kMeta) ? shard::kMetaGroup : clients.local.map.map().owner_of(0));
    kv::for_each_key(spec, args, [&](std::string_view key) { look_at(clients.local.map.map().owner_of_key(key)); });
    if ((flags & kDiskFull) == 0 || env.clock.now() >= until || !is_freeing_evicted_keys(clients)) break;
    env.clock.sleep_for(env.scheduler, kRoomPoll);
  }
  if (flags == 0 || (flags == kDiskFull && spec.is(kv::kDrains))) return std::nullopt;
  if (flags == kDiskFull && spec.is(kv::kScript) && batch_flags != nullptr) {
    *batch_flags |= kv::kOnFullDisk;
    return std::nullopt;
  }
  clients.local.env.trace.reached((flags & kDiskFull) != 0 ? Probe::disk_full_refused : Probe::out_of_memory_refused);
  return std::string((flags & kDiskFull) != 0 ? kv::kDiskIsFull : kv::kOutOfMemory);
}

void slow_down_deletion(Clients& clients, const kv::CommandSpec& spec, kv::Args args, Instant arrived) {
  const LocalNode& local = clients.local;
  const bool may_delete = spec.is(kv::kDenyOom) ? spec.is(kv::kDrains) || spec.is(kv::kScript) : spec.is(kv::kWrite);
  if (!may_delete || !local.ready || (flags_for_write(clients) & kDiskFull) == 0) return;
  if (!clients.memory.disk.holds_deletions()) return;
  uint8_t flags = 0;
  kv::for_each_key(spec, args, [&](std::string_view key) {
    if (const shard::Shard* shard = local.map.map().shard(local.map.map().owner_of_key(key)))
      flags |= flags_of_voters(clients, *shard);
  });
  if ((flags & kDiskFull) == 0) return;
  const Instant until = arrived + std::min(kLongestDeletionWait, local.config.request_timeout / 4);
  while (local.env.clock.now() < until && clients.memory.disk.holds_deletions())
    local.env.clock.sleep_for(local.env.scheduler, kRoomPoll);
}

}  // namespace mneme::node
