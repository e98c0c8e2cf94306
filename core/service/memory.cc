#include "core/service/memory.h"

#include <algorithm>

#include "core/base/store_probes.h"
#include "core/service/server.h"

namespace mneme::node {

namespace {

constexpr Duration kMeasureInterval = 100ms;
// While at least this much memory is free, has_plenty() grants commands without measuring for each.
constexpr size_t kReserve = 32 * limits::kMiB;
constexpr uint32_t kCreditUses = 1000;  // commands that has_plenty() grants for each measurement
// A written value is in memory several times: in the connection's buffer, in the log entry and in the table.
constexpr size_t kTimesInMemory = 4;
constexpr Duration kReleaseInterval = 5s;

bool is_full(const Server& server, size_t more) {
  return server.max_memory_bytes != 0 && server.memory.bytes(server) + more > server.max_memory_bytes;
}

bool has_full_voter(const Server& server, const shard::Shard& shard) {
  return std::ranges::any_of(shard.configuration(), [&](const shard::Member& member) {
    return member.role != shard::Role::kLearner &&
           (server.peers.map_gossip.memory_flags_of(member.replica.node) & kMemoryFull) != 0;
  });
}

}  // namespace

size_t MemoryUse::bytes(const Server& server) const {
  const size_t data = server.replicas.bytes_used();
  if (!server.config.process_memory) return data;
  if (const Instant now = server.env.clock.now(); now >= measured_at_ + kMeasureInterval) {
    process_ = server.config.process_memory(data, server.max_memory_bytes);
    data_ = data;
    measured_at_ = now;
    credit_uses_ = 0;
  }
  return process_ + (data > data_ ? 2 * (data - data_) : 0);  // twice: in the table, and in log entries
}

bool MemoryUse::has_plenty(const Server& server, size_t more) const {
  if (const Instant now = server.env.clock.now(); credit_uses_ == 0 || credit_ < more || now >= credit_until_) {
    const size_t used = bytes(server) + kReserve;
    credit_ = server.max_memory_bytes > used ? server.max_memory_bytes - used : 0;
    credit_uses_ = kCreditUses;
    credit_until_ = now + kMeasureInterval;
    if (credit_ < more) return false;
  }
  --credit_uses_;
  credit_ -= more;
  return true;
}

uint8_t memory_flags(const Server& server) {
  // While the replicas are opened, the use of memory is no measure of the node's data.
  if (!server.ready) return 0;
  uint8_t flags = is_full(server, 0) ? kMemoryFull : 0;
  if (!server.peers.map_gossip.hears_of_full_node()) return flags;
  for (const auto& [group, replica] : server.replicas.all()) {
    const shard::Shard* shard = server.map.map().shard(group);
    if (replica->raft().status().role == raft::Role::kLeader && shard && has_full_voter(server, *shard))
      flags |= kVoterFull;
  }
  return flags;
}

Result<void> keep_memory_free(const Server& server) {
  for (;;) {
    server.env.clock.sleep_for(server.env.scheduler, kReleaseInterval);
    if (!is_full(server, server.max_memory_bytes / 16)) continue;
    std::vector<std::shared_ptr<replica::Replica>> replicas;  // shared: they may be removed meanwhile
    for (const auto& [group, replica] : server.replicas.all()) replicas.push_back(replica);
    for (const auto& replica : replicas) replica->checkpointer().leave_old_segments(0);
  }
}

bool refuse_for_memory(const Server& server, const kv::CommandSpec& spec, kv::Args args) {
  if (!spec.is(kv::kDenyOom) || !server.ready) return false;
  const bool others = server.peers.map_gossip.hears_of_full_node();
  size_t most = spec.growth ? limits::kMaxValueBytes : 0;  // it may copy a value, or extend one to the greatest length
  for (std::string_view arg : args) most += arg.size() + limits::kKiB;
  most *= kTimesInMemory;
  if (!others && (server.max_memory_bytes == 0 || server.memory.has_plenty(server, most))) return false;
  auto refused_by = [&](GroupId group) {
    const replica::Replica* here = server.replicas.find(group);
    if (here && is_full(server, kv::growth_of(spec, args, here->machine().table()))) return true;
    const shard::Shard* shard = others ? server.map.map().shard(group) : nullptr;
    return shard && (has_full_voter(server, *shard) ||
                     (server.peers.map_gossip.memory_flags_of(shard->last_report.leader) & kVoterFull) != 0);
  };
  bool refused = spec.first_key == 0 && refused_by(shard::kMetaGroup);
  kv::for_each_key(spec, args, [&](std::string_view key) {
    refused = refused || refused_by(server.map.map().owner_of(slot_of(key)));
  });
  if (refused) server.env.trace.reached(Probe::out_of_memory_refused);
  return refused;
}

}  // namespace mneme::node
