#include "core/service/upkeep/eviction/data_census.h"

#include <algorithm>

#include "core/kv/table/table.h"
#include "core/store/probes.h"

namespace mneme::node {

namespace {

constexpr char kAboutSizes = 's';
constexpr char kAboutUses = 'u';
constexpr char kAboutIdleTimes = 'i';

kv::KeyUse combined(kv::KeyUse a, kv::KeyUse b) {
  return {std::min(a.idle_ticks, b.idle_ticks), static_cast<uint16_t>(std::min(a.count + b.count, int{UINT16_MAX}))};
}

bool has_replica(const shard::Shard* shard, NodeId node) {
  const auto is_there = [node](const shard::Member& member) { return member.replica.node == node; };
  return shard != nullptr && std::ranges::any_of(shard->configuration(), is_there);
}

}  // namespace

// Leaves out starved nodes, which would delay each round, and so all writers.
std::vector<std::string> DataCensus::ask_all(const std::string& request, bool needs_leaders) {
  std::set<NodeId> asked;
  for (const auto& [id, node] : local_.map.map().nodes())
    if (!local_.peers.liveness.symptoms_of(id).starved ||
        local_.peers.liveness.symptoms_of(local_.identity.node).starved)
      asked.insert(id);
  std::set<NodeId> awaited = asked;
  if (const Instant now = local_.env.clock.now(); now < hurries_until) {
    std::erase_if(awaited, [&](NodeId node) { return distant_.has(node, now); });
    for (const auto& [group, shard] : local_.map.map().shards())
      if (needs_leaders && asked.contains(shard.last_report.leader)) awaited.insert(shard.last_report.leader);
    if (awaited != asked) local_.env.trace.reached(Probe::eviction_hurried);
  }
  std::map<NodeId, Duration> round_trips;
  std::vector<std::string> answers = local_.peers.broadcast.ask(request, asked, awaited, round_trips);
  distant_.note(round_trips, local_.env.clock.now());
  answers.push_back(answer(request));
  return answers;
}

DataSizes DataCensus::measure(const DataVerdict& verdict) {
  std::string request{kRequestTag, kAboutSizes};
  Writer out(request);
  for (const uint64_t number : {verdict.revision, verdict.bytes, verdict.ceiling}) out.u64(number);
  out.u8(verdict.can_evict ? 1 : 0);
  DataSizes sizes;
  std::map<GroupId, Term> terms;
  for (const std::string& answer : ask_all(request, /*needs_leaders=*/true)) {
    Reader in(answer);
    const auto node = in.id<NodeId>();
    sizes.crowding[node] = in.u32();
    while (in.ok() && !in.at_end()) {
      const auto group = in.id<GroupId>();
      const auto term = in.id<Term>();
      const DataSizes::OfShard size{in.u64(), in.u64(), in.u64()};
      if (!in.ok() || term < terms[group]) continue;
      terms[group] = term;
      sizes.shards[group] = size;
    }
  }
  return sizes;
}

std::vector<kv::KeyUse> DataCensus::ask_for_uses(std::span<const uint64_t> key_hashes) {
  std::string request{kRequestTag, kAboutUses};
  for (const uint64_t hash : key_hashes) Writer(request).u64(hash);
  std::vector<kv::KeyUse> uses(key_hashes.size());
  for (const std::string& answer : ask_all(request, /*needs_leaders=*/false)) {
    Reader in(answer);
    for (kv::KeyUse& use : uses) {
      const kv::KeyUse told{in.u32(), in.u16()};
      if (!in.ok()) break;
      use = combined(use, told);
    }
  }
  return uses;
}

std::vector<kv::KeyUse> DataCensus::ask_for_idle_times(std::span<const Key> keys) {
  std::string request{kRequestTag, kAboutIdleTimes};
  for (const Key& key : keys) Writer(request).u64(key.hash);
  std::vector<std::string> answers = local_.peers.broadcast.ask(request);
  answers.push_back(answer(request));
  std::vector<kv::KeyUse> uses(keys.size());
  for (const std::string& answer : answers) {
    Reader in(answer);
    const auto node = in.id<NodeId>();
    for (size_t nth = 0; nth < keys.size(); ++nth) {
      kv::KeyUse told{in.u32(), in.u16()};
      const uint32_t least_idle_ticks = in.u32();
      if (!in.ok()) break;
      if (!told.is_known() && has_replica(local_.map.map().shard(keys[nth].shard), node))
        told.idle_ticks = least_idle_ticks;
      uses[nth] = combined(uses[nth], told);
    }
  }
  return uses;
}

std::string DataCensus::answer(std::string_view request) {
  if (!local_.ready) return {};
  Reader in(request.substr(1));
  const uint8_t subject = in.u8();
  return subject == kAboutSizes ? answer_about_sizes(in) : answer_about_uses(in, subject == kAboutIdleTimes);
}

std::string DataCensus::answer_about_uses(Reader& in, bool with_bounds) const {
  kv::AccessTimes& times = local_.storage.cache->access_times;
  times.set_time(local_.env.clock.now());
  std::string bytes;
  Writer out(bytes);
  if (with_bounds) out.id(local_.identity.node);
  while (in.ok() && !in.at_end()) {
    const uint64_t hash = in.u64();
    const kv::KeyUse use = times.find(hash);
    out.u32(use.idle_ticks);
    out.u16(use.count);
    if (with_bounds) out.u32(times.least_idle_ticks(hash));
  }
  return bytes;
}

std::string DataCensus::answer_about_sizes(Reader& in) {
  const DataVerdict verdict{in.u64(), in.u64(), in.u64(), in.u8() != 0};
  if (in.ok() && verdict.revision != 0) clients_.data_bound.take(verdict);
  std::string bytes;
  Writer out(bytes);
  out.id(local_.identity.node);
  out.u32(own_crowding());
  for (const auto& [group, replica] : local_.replicas.all()) {
    if (group == shard::kMetaGroup || !replica->leads() || replica->machine().seal() != 0) continue;
    const kv::Totals& totals = replica->machine().table().totals();
    out.id(group);
    out.id(replica->raft().status().term);
    for (const uint64_t number : {totals.bytes, totals.keys, totals.expiring}) out.u64(number);
  }
  return bytes;
}

uint32_t DataCensus::own_crowding() {
  DiskUse use = disk_use();
  // Only space that another program takes is smoothed. The space that the node itself takes or needs counts at once.
  const uint64_t own_bytes = local_.storage.activity.wal_bytes() + clients_.memory.disk.working_bytes();
  const uint64_t capacity = capacity_.note(use.room + own_bytes, local_.env.clock.now());
  use.room = capacity - own_bytes;
  return use.crowding();
}

// Keys that are not in files yet are taken to compress as well as the others.
DiskUse DataCensus::disk_use() const {
  uint64_t live = 0;
  uint64_t stored = 1;
  uint64_t unpacked = 1;
  for (const auto& [group, replica] : local_.replicas.all()) {
    const kv::Table& table = replica->machine().table();
    if (local_.map.map().shard(group) != nullptr) live += table.totals().entry_bytes;
    for (const storage::Run& run : table.files()->runs)
      for (const auto& file : run.files) {
        stored += file->info().bytes;
        unpacked += file->footer().entry_bytes;
      }
  }
  const uint64_t all =
      std::min<uint64_t>(local_.env.disk.free_bytes(), INT64_MAX) + local_.storage.files.counts().bytes;
  return {.live = static_cast<uint64_t>(static_cast<unsigned __int128>(live) * std::min(stored, unpacked) / unpacked),
          .room = all - std::min(all, clients_.memory.disk.needed_bytes())};
}

}  // namespace mneme::node
