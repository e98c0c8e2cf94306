// Writes and converts checkpoints of version 4 (core/kv/old/old_checkpoint.h), which core only reads.
#pragma once

#include "core/kv/old/old_checkpoint.h"
#include "tests/unit/kv/support.h"

namespace mneme::kv::testing {

// Joins payloads to the blocks of an old checkpoint.
class OldBlocks {
 public:
  enum Type : uint8_t { kHeader = 0, kRecords = 1, kSessions = 2, kEnd = 3, kMap = 4 };

  void add(uint8_t type, std::string_view payload) {
    const size_t at = stream.size();
    Writer out(stream);
    out.u32(static_cast<uint32_t>(payload.size()));
    out.u32(type);
    out.u64(block_checksum(identity_, blocks_, std::string_view(stream).substr(at, 8), payload));
    out.raw(payload);
    if (blocks_++ == 0) identity_ = xxh3(payload);
  }
  // Adds the payload and empties it, if it has more than `bytes`.
  void take(Type type, std::string& payload, size_t bytes) {
    if (payload.size() > bytes) add(type, std::exchange(payload, {}));
  }

  std::string stream;

 private:
  uint64_t identity_ = 0;
  uint64_t blocks_ = 0;
};

inline std::string old_header_of(const StateMachine& machine, size_t map_bytes) {
  std::string payload = "MNEMECKP";
  Writer out(payload);
  out.u32(4);
  out.u32(0);
  out.id(machine.applied());
  out.id(Term(3));
  out.i64(machine.table().log_time_ms());
  out.u64(machine.table().totals().keys);
  out.u64(machine.sessions().size());
  out.u64(machine.digest());
  out.blob(machine.configuration());
  out.id(machine.shard().epoch);
  out.id(machine.shard().slots_epoch);
  out.id(machine.sessions().forgotten());
  out.i64(machine.table().wall_minus_log_ms());
  out.u64(map_bytes);
  machine.shard().slots.encode(payload);
  return payload;
}

// The state of a machine without hashes, in term 3.
inline std::string old_checkpoint_of(const StateMachine& machine) {
  constexpr size_t kBlockBytes = 64 * limits::kKiB;
  std::string map;
  if (machine.map().cluster()) machine.map().encode(map);
  OldBlocks blocks;
  blocks.add(OldBlocks::kHeader, old_header_of(machine, map.size()));

  std::string payload;
  Writer out(payload);
  storage::Pace pace;
  visit_key_entries(machine.table().contents.runs.layers_with_changes(), Ownership(), kHeadEntries, kHeadEntries, pace,
                    [&](const KeyEntry& entry) {
                      out.i64(entry.value.expire_at_ms);
                      out.u8(static_cast<uint8_t>(entry.value.kind));
                      out.u16(static_cast<uint16_t>(entry.key.size()));
                      out.u32(static_cast<uint32_t>(entry.value.bytes.size()));
                      out.raw(entry.key);
                      out.raw(entry.value.bytes);
                      blocks.take(OldBlocks::kRecords, payload, kBlockBytes);
                      return true;
                    })
      .value();
  blocks.take(OldBlocks::kRecords, payload, 0);

  for (const auto& [id, session] : machine.sessions().all()) {
    out.u8(1);
    out.u64(id);
    out.i64(session.last_used_ms);
    out.u64(session.acknowledged);
    for (const KeptReplies& kept : session.kept) {
      out.u8(2);
      out.u64(kept.sequence);
      out.u16(kept.slot);
      out.blob(kept.replies);
      blocks.take(OldBlocks::kSessions, payload, kBlockBytes);
    }
  }
  blocks.take(OldBlocks::kSessions, payload, 0);
  blocks.take(OldBlocks::kMap, map, 0);
  blocks.add(OldBlocks::kEnd, {});
  return std::move(blocks.stream);
}

// Converts an old checkpoint to sorted files, and loads those.
inline Result<std::unique_ptr<StateMachine>> convert(std::string_view stream, size_t chunk_bytes = SIZE_MAX) {
  StateMachine machine(new_resources());
  OldCheckpointReader reader(machine);
  for (; !stream.empty(); stream.remove_prefix(std::min(chunk_bytes, stream.size())))
    TRY(reader.feed(stream.substr(0, chunk_bytes)));
  TRY(reader.finish());
  return load(checkpoint_of(machine, reader.header().term));
}

}  // namespace mneme::kv::testing
