#include "core/node/recover/journal.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/base/hash.h"
#include "core/cluster/map_cache.h"
#include "core/node/data_directory.h"
#include "core/node/replica_manager.h"
#include "core/node/verify_log.h"
#include "core/replica/checkpoint_store.h"
#include "core/wal/log.h"
#include "core/wal/segment_file.h"

namespace mneme::node::recover {

namespace {

constexpr char kJournalFile[] = "recovery";
constexpr std::string_view kJournalMagic = "MNEMERCV";
constexpr uint32_t kJournalVersion = 1;
constexpr size_t kMaxJournalBytes = 1024 * limits::kMiB;
constexpr uint64_t kNewCheckpointId = 1;

void put_list(Writer<std::string>& out, const auto& list, const auto& put) {
  out.u32(static_cast<uint32_t>(list.size()));
  for (const auto& element : list) put(element);
}

void take_list(Reader& in, const auto& take) {
  for (uint32_t left = in.u32(); left > 0 && in.ok(); --left) take();
}

void put_report(Writer<std::string>& out, const Report& report) {
  out.id(report.old_cluster);
  out.id(report.cluster);
  out.u32(report.old_copies);
  out.u8(report.is_map_complete ? 1 : 0);
  put_list(out, report.nodes, [&](NodeId node) { out.id(node); });
  put_list(out, report.shards, [&](const ShardReport& shard) {
    out.id(shard.group);
    out.u16(shard.slots.begin);
    out.u16(shard.slots.end);
    out.u8(static_cast<uint8_t>(shard.verdict));
    out.id(shard.node);
    out.u64(shard.keys);
    out.i64(shard.last_entry_ms);
  });
  put_list(out, report.warnings, [&](const std::string& warning) { out.blob(warning); });
  if (report.dropped.empty()) return;
  put_list(out, report.dropped, [&](const DroppedCommand& command) {
    out.id(command.group);
    out.id(command.index);
    out.u32(command.client);
    out.u8(command.database);
    out.blob(command.name);
    put_list(out, command.keys, [&](const std::string& key) { out.blob(key); });
  });
}

Report take_report(Reader& in) {
  Report report{in.id<ClusterId>(), in.id<ClusterId>(), in.u32(), in.u8() != 0};
  take_list(in, [&] { report.nodes.push_back(in.id<NodeId>()); });
  take_list(in, [&] {
    report.shards.push_back(
        {in.id<GroupId>(), {in.u16(), in.u16()}, Verdict{in.u8()}, in.id<NodeId>(), in.u64(), in.i64()});
  });
  take_list(in, [&] { report.warnings.emplace_back(in.blob()); });
  if (in.at_end()) return report;
  take_list(in, [&] {
    report.dropped.push_back({in.id<GroupId>(), in.id<LogIndex>(), in.u32(), in.u8(), std::string(in.blob())});
    take_list(in, [&] { report.dropped.back().keys.emplace_back(in.blob()); });
  });
  return report;
}

bool is_valid(const ShardReport& shard) {
  return shard.slots.begin < shard.slots.end && shard.slots.end <= kSlots && shard.verdict <= Verdict::kSkipped;
}

// The directory of the log stays, because it may be a mount point.
Result<void> remove_old_state(Env& env) {
  for (const std::string& name : TRY(env.disk.list(kLogDirectory)))
    if (wal::segment_of_name(name) || wal::is_anchor_name(name))
      TRY(env.disk.remove(fmt::format("{}/{}", kLogDirectory, name)));
  TRY(env.disk.sync_dir(kLogDirectory));
  for (const std::string& name : TRY(env.disk.list(""))) {
    if (name == "peers") TRY(env.disk.remove(name));  // This file has the lengths of the other nodes' old logs.
    if (name == replica::kReplayFile) TRY(env.disk.remove(name));
    if (name.starts_with("group-") && env.disk.list(name)) TRY(replica::CheckpointStore::remove_all(env, name));
  }
  return env.disk.sync_dir("");
}

Result<void> write_replicas(Env& env, const Journal& journal, size_t segment_bytes) {
  const Identity& identity = journal.identity;
  const auto log = TRY(wal::Log::open(env, {identity.cluster, identity.node, identity.incarnation},
                                      {.directory = kLogDirectory, .segment_bytes = segment_bytes}));
  if (journal.manifests.empty()) return {};
  wal::Batch batch;
  for (const auto& [group, manifest] : journal.manifests) {
    const kv::Summary summary = TRY(kv::decode_manifest(manifest)).summary;
    const std::string directory = directory_of(group);
    const std::string path = replica::CheckpointStore(env, directory).path(kNewCheckpointId);
    TRY(env.disk.make_dir(directory));
    TRY(env::replace_file(env.disk, directory, path.substr(directory.size() + 1), as_bytes(manifest)));
    batch.begin_replica(group, kNewGeneration);
    batch.hard_state(group, {.term = summary.term});
    batch.restart(group, {summary.index, summary.term}, kNewCheckpointId);
  }
  return log->append(batch);
}

}  // namespace

std::string encode_journal(const Journal& journal) {
  std::string bytes;
  Writer out(bytes);
  out.raw(kJournalMagic);
  out.u32(kJournalVersion);
  out.blob(as_text(encode(journal.identity)));
  out.blob(journal.map);
  put_list(out, journal.manifests, [&](const auto& manifest) {
    out.id(manifest.first);
    out.blob(manifest.second);
  });
  put_report(out, journal.report);
  out.u64(xxh3(bytes));
  return bytes;
}

Result<Journal> decode_journal(std::string_view bytes) {
  const auto damaged =
      fail(ErrorCode::kCorrupt, "the file recovery is damaged; start again from copies of the directories");
  Reader whole(bytes);
  const ByteView body = whole.raw(bytes.size() - std::min(bytes.size(), sizeof(uint64_t)));
  Reader in(body);
  if (whole.u64() != xxh3(body) || as_text(in.raw(kJournalMagic.size())) != kJournalMagic) return damaged;
  if (in.u32() != kJournalVersion)
    return fail(ErrorCode::kUnsupported, "another release has begun a recovery; finish it with that release");
  Journal journal;
  journal.identity = TRY(decode_identity(as_bytes(in.blob())));
  journal.map = in.blob();
  take_list(in, [&] {
    const auto group = in.id<GroupId>();
    journal.manifests[group] = in.blob();
  });
  journal.report = take_report(in);
  if (!in.ok() || !in.at_end() || !std::ranges::all_of(journal.report.shards, is_valid)) return damaged;
  return journal;
}

Result<void> save_journal(env::Disk& disk, const Journal& journal) {
  return env::replace_file(disk, "", kJournalFile, as_bytes(encode_journal(journal)));
}

Result<std::optional<Journal>> load_journal(env::Disk& disk) {
  auto bytes = env::read_file(disk, kJournalFile, kMaxJournalBytes);
  if (!bytes && bytes.error().code == ErrorCode::kNotFound) return std::nullopt;
  // The writer may have been killed before its rename was durable, and other directories will now rely on the file.
  TRY(disk.sync_dir(""));
  return decode_journal(as_text(TRY(std::move(bytes))));
}

Result<void> refuse_if_interrupted(env::Disk& disk) {
  const std::vector<std::string> names = TRY(disk.list(""));
  if (std::ranges::count(names, std::string_view(kJournalFile)) == 0) return {};
  return fail(ErrorCode::kInvalid,
              "the recovery of this data directory was interrupted: repeat `mneme cluster recover` with the same "
              "directories");
}

Result<void> apply_journal(Env& env, const Journal& journal, size_t segment_bytes) {
  shard::Map decoded = TRY(shard::Map::decode(journal.map));
  MapCache map(env);
  map.adopt_whole_if_newer(std::move(decoded));
  TRY(remove_old_state(env));
  TRY(write_replicas(env, journal, segment_bytes));
  TRY(map.save());
  TRY(save_identity(env.disk, journal.identity));
  TRY(env.disk.remove(kJournalFile));
  return env.disk.sync_dir("");
}

}  // namespace mneme::node::recover
