#include "core/kv/old/old_checkpoint.h"

#include <fmt/format.h>

#include "core/kv/table/table.h"

namespace mneme::kv {

namespace {

enum BlockType : uint8_t { kHeaderBlock = 0, kRecordsBlock = 1, kSessionsBlock = 2, kEndBlock = 3, kMapBlock = 4 };
enum SessionItem : uint8_t { kSessionItem = 1, kReplyItem = 2 };

std::unexpected<Error> corrupt(std::string_view what) {
  return fail(ErrorCode::kCorrupt, fmt::format("checkpoint is damaged: {}", what));
}

bool valid_num(std::string_view text) {
  auto number = parse_integer(text);
  return number && *number == static_cast<int32_t>(*number);
}

}  // namespace

Result<void> OldCheckpointReader::feed(std::string_view bytes) {
  buffer_ += bytes;
  std::string_view rest = buffer_;
  while (rest.size() >= kBlockHeadBytes) {
    if (last_type_ == kEndBlock) return corrupt("it has bytes after its end block");
    Reader head(rest);
    size_t size = head.u32();
    uint8_t type = head.u8();
    head.raw(3);
    uint64_t checksum = head.u64();
    if (size > kMaxOldBlockBytes) return corrupt(fmt::format("block {} has an invalid length", block_));
    if (rest.size() - kBlockHeadBytes < size) break;
    std::string_view payload = rest.substr(kBlockHeadBytes, size);
    if (block_checksum(identity_, block_, rest, payload) != checksum) {
      return corrupt(fmt::format("block {} does not match its checksum", block_));
    }
    TRY(take_block(type, rest.substr(0, kBlockHeadBytes + size)));
    rest.remove_prefix(kBlockHeadBytes + size);
  }
  buffer_.erase(0, buffer_.size() - rest.size());
  return {};
}

Result<void> OldCheckpointReader::take_block(uint8_t type, std::string_view block) {
  const std::string_view payload = block.substr(kBlockHeadBytes);
  auto place = [](uint8_t t) { return t == kEndBlock ? UINT8_MAX : t; };
  bool in_order = block_ == 0 ? type == kHeaderBlock : type != kHeaderBlock && place(type) >= place(last_type_);
  if (!in_order) return corrupt(fmt::format("block {} is out of order", block_));
  last_type_ = type;
  ++block_;
  switch (type) {
    case kHeaderBlock: return take_header(block);
    case kRecordsBlock: return take_records(payload);
    case kSessionsBlock: return take_sessions(payload);
    case kMapBlock: return take_map(payload);
    case kEndBlock: return payload.empty() ? Result<void>() : corrupt("its end block is not empty");
    default: return fail(ErrorCode::kUnsupported, fmt::format("checkpoint has a block of unknown type {}", type));
  }
}

Result<void> OldCheckpointReader::take_header(std::string_view block) {
  Manifest manifest = TRY(decode_manifest(block));
  if (manifest.version >= kManifestVersion) return corrupt("it is a manifest, which needs no conversion");
  header_ = std::move(manifest.summary);
  machine_.saver.restore(std::make_shared<const Summary>(header_), std::make_shared<const storage::Version>());
  identity_ = xxh3(block.substr(kBlockHeadBytes));
  return {};
}

Result<void> OldCheckpointReader::take_records(std::string_view payload) {
  Reader in(payload);
  Table& table = machine_.table();
  while (!in.at_end()) {
    int64_t expire_at_ms = in.i64();
    uint8_t kind = in.u8();
    size_t key_size = in.u16();
    size_t value_size = in.u32();
    std::string_view key = as_text(in.raw(key_size));
    std::string_view bytes = as_text(in.raw(value_size));
    bool valid = in.ok() && expire_at_ms >= 0 && kind <= static_cast<uint8_t>(Kind::kNum) &&
                 bytes.size() <= limits::kMaxValueBytes &&
                 (kind != static_cast<uint8_t>(Kind::kNum) || valid_num(bytes));
    if (!valid) return corrupt("a record is not valid");
    if (table.totals().keys > 0 && key <= last_key_) return corrupt("its records are out of order");
    if (machine_.shard().begun() && !machine_.shard().slots.contains(machine_.shard().rules.slot_of(key)))
      return corrupt("a record belongs to a slot of another shard");
    table.contents.import(key, {static_cast<Kind>(kind), bytes, expire_at_ms});
    last_key_ = key;
  }
  if (table.totals().keys > header_.keys) return corrupt("it has more records than its header says");
  return {};
}

Result<void> OldCheckpointReader::take_sessions(std::string_view payload) {
  Reader in(payload);
  SessionTable& sessions = machine_.sessions();
  while (!in.at_end()) {
    uint8_t item = in.u8();
    bool valid = false;
    if (item == kSessionItem) {
      auto id = in.id<SessionId>();
      int64_t last_used_ms = in.i64();
      uint64_t acknowledged = in.u64();
      valid = in.ok() && last_used_ms <= header_.log_time_ms && sessions.restore(id, last_used_ms, acknowledged);
    } else if (item == kReplyItem) {
      uint64_t sequence = in.u64();
      uint16_t slot = in.u16();
      std::string_view replies = in.blob();
      valid = in.ok() && sessions.restore_reply(sequence, slot, std::string(replies));
    }
    if (!valid) return corrupt("a session is not valid");
  }
  if (sessions.size() > header_.sessions) return corrupt("it has more sessions than its header says");
  return {};
}

Result<void> OldCheckpointReader::take_map(std::string_view payload) {
  map_ += payload;
  if (payload.empty() || map_.size() > header_.map_bytes)
    return corrupt("its shard map is not as long as its header says");
  if (map_.size() < header_.map_bytes) return {};
  return machine_.saver.restore_map(map_);
}

Result<void> OldCheckpointReader::finish() const {
  if (last_type_ != kEndBlock || !buffer_.empty()) return corrupt("it is not complete");
  if (machine_.table().totals().keys != header_.keys || machine_.sessions().size() != header_.sessions) {
    return corrupt("it has fewer records or sessions than its header says");
  }
  if (map_.size() != header_.map_bytes) return corrupt("its shard map is not complete");
  if (machine_.digest() != header_.digest) return corrupt("its contents do not match its digest");
  return {};
}

}  // namespace mneme::kv
