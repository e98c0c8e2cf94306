#include "core/kv/stored/manifest.h"

#include <fmt/format.h>

#include <algorithm>
#include <bitset>

#include "core/base/hash.h"

namespace mneme::kv {

namespace {

std::unexpected<Error> damaged_manifest(std::string_view what) {
  return fail(ErrorCode::kCorrupt, fmt::format("checkpoint is damaged: {}", what));
}

void encode_totals(const SlotTotals& of_slot, uint32_t version, std::string& payload) {
  const auto& [database, slot, totals] = of_slot;
  Writer out(payload);
  out.u8(database);
  out.u16(slot);
  out.u64(totals.digest);
  for (const uint64_t number :
       {totals.keys, totals.bytes, totals.entry_bytes, totals.expiring, static_cast<uint64_t>(totals.expiry_sum),
        static_cast<uint64_t>(totals.expiry_sum >> 64)})
    storage::append_varint(payload, number);
  if (version >= kManifestVersionWithPages) storage::append_varint(payload, totals.timed);
}

uint64_t read_varint(Reader& in) {
  uint64_t number = 0;
  for (unsigned shift = 0; shift < 64; shift += 7) {
    const uint8_t byte = in.u8();
    number |= uint64_t{byte & 0x7fu} << shift;
    if (byte < 0x80) break;
  }
  return number;
}

// Decodes the fields that old checkpoints have too, as far as `version` has them.
Result<void> decode_head(Reader& in, uint32_t version, Summary& summary) {
  summary.index = in.id<LogIndex>();
  summary.term = in.id<Term>();
  summary.log_time_ms = in.i64();
  summary.keys = in.u64();
  summary.sessions = in.u64();
  summary.digest = in.u64();
  if (version >= 2) summary.configuration = in.blob();
  if (version >= 3) {
    summary.shard.epoch = in.id<Epoch>();
    summary.shard.slots_epoch = in.id<Epoch>();
    summary.forgotten = in.id<SessionId>();
    if (version >= 4) summary.wall_minus_log_ms = in.i64();
    summary.map_bytes = in.u64();
    auto slots = shard::SlotSet::decode(in);
    if (!slots) return damaged_manifest(slots.error().message);
    summary.shard.slots = std::move(*slots);
  }
  const bool valid = summary.log_time_ms >= 0 && summary.log_time_ms <= limits::kMaxTimeMs &&
                     summary.wall_minus_log_ms >= -limits::kMaxTimeMs &&
                     summary.wall_minus_log_ms <= limits::kMaxTimeMs && summary.shard.valid() &&
                     summary.map_bytes <= limits::kMaxMapBytes;
  if (!valid) return damaged_manifest("its header is not valid");
  return {};
}

Result<void> decode_totals(Reader& in, uint32_t version, Summary& summary) {
  uint64_t keys = 0;
  for (uint32_t left = in.u32(); left > 0 && in.ok(); --left) {
    const uint8_t database = in.u8();
    const uint16_t slot = in.u16();
    Totals totals{.digest = in.u64()};
    for (uint64_t* number : {&totals.keys, &totals.bytes, &totals.entry_bytes, &totals.expiring})
      *number = read_varint(in);
    totals.expiry_sum = read_varint(in);
    totals.expiry_sum |= static_cast<unsigned __int128>(read_varint(in)) << 64;
    if (version >= kManifestVersionWithPages) totals.timed = read_varint(in);
    const bool ascending =
        summary.slot_totals.empty() ||
        std::pair(summary.slot_totals.back().database, summary.slot_totals.back().slot) < std::pair(database, slot);
    if (slot >= kSlots || !ascending) return damaged_manifest("the totals of a slot are not valid");
    keys += totals.keys;
    summary.slot_totals.push_back({database, slot, totals});
  }
  if (keys != summary.keys) return damaged_manifest("its slots have another number of keys than its header says");
  return {};
}

Result<void> decode_runs(Reader& in, std::vector<storage::RunInfo>& runs) {
  for (uint32_t left = in.u32(); left > 0 && in.ok(); --left) {
    storage::RunInfo& run = runs.emplace_back();
    run.from = in.blob();
    for (uint32_t files = in.u32(); files > 0 && in.ok(); --files)
      run.files.push_back({in.id<GroupId>(), in.u64(), in.u64(), in.u64(), in.u64()});
    if (run.files.empty()) return damaged_manifest("a run has no files");
  }
  return {};
}

void encode_time_and_moves(const Summary& summary, std::string& payload) {
  Writer out(payload);
  out.i64(summary.script_time_us);
  out.u64(summary.longest.entry);
  out.u32(static_cast<uint32_t>(summary.moved.size()));
  for (const MovedValue& value : summary.moved) {
    out.u64(value.generation.bits);
    out.u8(summary.spaces.database_of(value.space));
    out.u16(value.slot);
  }
}

// The spaces come later, so each MovedValue gets its database instead.
Result<void> decode_time_and_moves(Reader& in, Summary& summary) {
  summary.has_pages = true;
  summary.script_time_us = in.i64();
  summary.longest.entry = in.u64();
  if (static_cast<uint64_t>(summary.script_time_us) / 2000 > limits::kMaxTimeMs)
    return damaged_manifest("its time of scripts is not valid");
  for (uint32_t left = in.u32(); left > 0 && in.ok(); --left) {
    const MovedValue value{{in.u64()}, in.u8(), in.u16()};
    if (value.slot >= kSlots || (!summary.moved.empty() && value <= summary.moved.back()))
      return damaged_manifest("its list of moved values is not valid");
    summary.moved.push_back(value);
  }
  return {};
}

size_t listed_spaces(uint32_t version) {
  return version >= kManifestVersionWithManyDatabases ? limits::kMaxDatabases : limits::kDatabases;
}

void encode_tail(const Summary& summary, std::string& payload) {
  const WatchHistory& history = summary.watch_history;
  storage::append_varint(payload, summary.scripts);
  for (size_t database = 0; database < listed_spaces(manifest_version_of(summary)); ++database)
    storage::append_varint(payload, summary.spaces[database]);
  storage::append_varint(payload, history.swapped.value);
  storage::append_varint(payload, history.ring.size());
  for (size_t rank = 0; rank < history.ring.size(); ++rank) {
    storage::append_varint(payload, history.nth(rank).index.value - (rank > 0 ? history.nth(rank - 1).index.value : 0));
    Writer(payload).u32(history.nth(rank).hash);
  }
  if (summary.restore_mark.attempt != 0) summary.restore_mark.encode(payload);
}

Result<void> decode_tail(Reader& in, uint32_t version, Summary& summary) {
  summary.scripts = read_varint(in);
  std::bitset<limits::kMaxDatabases> places;
  for (size_t database = 0; database < listed_spaces(version); ++database) {
    const Space space = read_varint(in);
    summary.spaces.set(database, space);
    if (place_of_space(space) < listed_spaces(version)) places.set(place_of_space(space));
  }
  if (places.count() != listed_spaces(version)) return damaged_manifest("its databases are not valid");
  summary.watch_history.swapped = LogIndex(read_varint(in));
  uint64_t index = 0;
  for (uint64_t left = read_varint(in); left > 0 && in.ok(); --left) {
    index += read_varint(in);
    summary.watch_history.note_creation(LogIndex(index), in.u32(), limits::kRememberedCreations);
  }
  if (in.at_end()) return {};
  const RestoreMark& mark = summary.restore_mark = RestoreMark::decode(in);
  if (mark.attempt == 0 || mark.wall_minus_log_ms < -limits::kMaxTimeMs || mark.wall_minus_log_ms > limits::kMaxTimeMs)
    return damaged_manifest("its mark of a restore is not valid");
  return {};
}

}  // namespace

uint64_t block_checksum(uint64_t identity, uint64_t number, std::string_view head, std::string_view payload) {
  std::string words;
  Writer seed(words);
  seed.u64(identity);
  seed.u64(number);
  seed.raw(head.substr(0, 8));
  return xxh3(payload, xxh3(words));
}

std::string encode_manifest(const Summary& summary, const std::vector<storage::RunInfo>& runs) {
  std::string payload;
  Writer out(payload);
  out.raw(kCheckpointMagic);
  out.u32(manifest_version_of(summary));
  out.u32(static_cast<uint32_t>(summary.shard.rules.text().size()));
  out.id(summary.index);
  out.id(summary.term);
  out.i64(summary.log_time_ms);
  for (const uint64_t number : {summary.keys, summary.sessions, summary.digest}) out.u64(number);
  out.blob(summary.configuration);
  out.id(summary.shard.epoch);
  out.id(summary.shard.slots_epoch);
  out.id(summary.forgotten);
  out.i64(summary.wall_minus_log_ms);
  out.u64(summary.map_bytes);
  summary.shard.slots.encode(payload);
  out.id(summary.owner);
  out.u64(summary.version_base);
  out.u64(summary.generations);
  out.i64(summary.first_expiry_ms);
  out.u64(summary.entry_bytes);
  out.u64(summary.longest.value);
  out.u32(static_cast<uint32_t>(summary.slot_totals.size()));
  for (const SlotTotals& totals : summary.slot_totals) encode_totals(totals, manifest_version_of(summary), payload);
  out.u32(static_cast<uint32_t>(runs.size()));
  for (const storage::RunInfo& run : runs) {
    out.blob(run.from);
    out.u32(static_cast<uint32_t>(run.files.size()));
    for (const storage::FileInfo& file : run.files)
      for (const uint64_t number : {file.group.value, file.number, file.identity, file.bytes, file.hash})
        out.u64(number);
  }
  out.raw(summary.shard.rules.text());
  if (manifest_version_of(summary) >= kManifestVersionWithPages) encode_time_and_moves(summary, payload);
  encode_tail(summary, payload);

  std::string bytes;
  Writer block(bytes);
  block.u32(static_cast<uint32_t>(payload.size()));
  block.u32(0);
  block.u64(block_checksum(0, 0, bytes, payload));
  block.raw(payload);
  return bytes;
}

Result<Manifest> decode_manifest(std::string_view bytes) {
  Reader block(bytes);
  const uint32_t size = block.u32();
  const uint32_t type = block.u32();
  const uint64_t checksum = block.u64();
  const std::string_view payload = as_text(block.raw(size));
  if (!block.ok()) return damaged_manifest("it is not complete");
  if (checksum != block_checksum(0, 0, bytes, payload)) return damaged_manifest("block 0 does not match its checksum");

  Reader in(payload);
  const std::string_view magic = as_text(in.raw(kCheckpointMagic.size()));
  Manifest manifest{.version = in.u32()};
  const uint32_t rules_bytes = in.u32();
  if (!in.ok() || type != 0 || magic != kCheckpointMagic) return damaged_manifest("its magic number is wrong");
  if (manifest.version == 0 || manifest.version > kManifestVersionWithManyDatabases)
    return fail(ErrorCode::kUnsupported,
                fmt::format("checkpoint has format version {}; this build reads up to version {}", manifest.version,
                            kManifestVersionWithManyDatabases));
  Summary& summary = manifest.summary;
  TRY(decode_head(in, manifest.version, summary));
  if (manifest.version >= kManifestVersion) {
    summary.owner = in.id<Incarnation>();
    summary.version_base = in.u64();
    summary.generations = in.u64();
    summary.first_expiry_ms = in.i64();
    summary.entry_bytes = in.u64();
    summary.longest.entry = summary.longest.value = in.u64();
    TRY(decode_totals(in, manifest.version, summary));
    TRY(decode_runs(in, manifest.runs));
    if (manifest.version >= kManifestVersionWithPages) {
      summary.shard.rules = shard::SlotRules::parse(as_text(in.raw(rules_bytes))).value_or(shard::SlotRules());
      TRY(decode_time_and_moves(in, summary));
    }
    if (!in.at_end()) TRY(decode_tail(in, manifest.version, summary));
    for (MovedValue& value : summary.moved) value.space = summary.spaces[value.space];
    if (!block.at_end()) return damaged_manifest("it has bytes after its end");
  }
  if (!in.ok() || !in.at_end() || rules_bytes != summary.shard.rules.text().size())
    return damaged_manifest("its header is not valid");
  return manifest;
}

}  // namespace mneme::kv
