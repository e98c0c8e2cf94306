#include "core/kv/entries/batch.h"

#include <fmt/format.h>

#include "core/base/check.h"
#include "core/store/limits.h"

namespace mneme::kv {

namespace {

constexpr size_t kLogTimeOffset = 16;
constexpr size_t kWallTimeOffset = 56;
constexpr size_t kUnitLimitsOffset = 64;
constexpr size_t kHeaderBytes[] = {0, 56, 64, kBatchHeaderBytes};  // by format version
constexpr size_t kCommandsAt = 48;
constexpr size_t kCollectionLimitOffset = 52;
constexpr size_t kLengthBytes = 4;
constexpr uint8_t kHasAudience = 1;     // of the header
constexpr uint8_t kIsCached = 2;        // the same
constexpr uint8_t kIsPart = 4;          // the same
constexpr uint8_t kHasPermissions = 8;  // only in the encoding, never in CommandMeta::flags
constexpr uint8_t kIsUntouching = 1;    // in the third byte of a command
constexpr uint8_t kHasShardLock = 2;    // the same
constexpr uint8_t kKnownFlags = kInTransaction | kFirstOfTransaction | kLastOfTransaction | kNextClient;

CommandMeta load_meta(const char* from) {
  auto* at = reinterpret_cast<const uint8_t*>(from);
  CommandMeta meta;
  meta.flags = at[0] & ~kHasPermissions;
  meta.is_untouching = (at[2] & kIsUntouching) != 0;
  meta.has_shard_lock = (at[2] & kHasShardLock) != 0;
  meta.more_databases = at[3];
  meta.database = at[1];
  meta.session = SessionId(load_le<uint64_t>(at + 8));
  meta.sequence = load_le<uint64_t>(at + 16);
  meta.ack = load_le<uint64_t>(at + 24);
  return meta;
}

uint32_t load_u32(std::string_view from, size_t at) {
  return load_le<uint32_t>(reinterpret_cast<const uint8_t*>(from.data()) + at);
}

// The size of the encoded command at the beginning of `rest`; 0 if it is incomplete or invalid.
size_t command_size(std::string_view rest) {
  if (rest.size() < kBatchCommandBytes) return 0;
  if (static_cast<uint8_t>(rest[2]) > (kIsUntouching | kHasShardLock)) return 0;
  uint32_t count = load_u32(rest, 4);
  if (count == 0 || count > limits::kMaxLargeCommandArgs) return 0;
  if ((rest[0] & kHasPermissions) != 0) ++count;
  size_t at = kBatchCommandBytes;
  for (uint32_t i = 0; i < count; ++i) {
    if (rest.size() - at < kLengthBytes) return 0;
    size_t size = load_u32(rest, at);
    at += kLengthBytes;
    if (rest.size() - at < size) return 0;
    at += size;
  }
  return at;
}

bool is_allowed(const CommandMeta& meta, const Rules& rules) {
  const size_t max_databases = rules.many_databases ? limits::kMaxDatabases : limits::kDatabases;
  return meta.database < max_databases && meta.databases() <= max_databases &&
         (!meta.is_untouching || rules.access_of_keys) && (!meta.has_shard_lock || rules.lock_escalation);
}

// Whether a command with `meta` may follow the command `before`, which is null for the first command of a batch.
bool may_follow(const CommandMeta* before, const CommandMeta& meta) {
  bool inside = before != nullptr && (before->flags & kInTransaction) && !(before->flags & kLastOfTransaction);
  bool in_transaction = (meta.flags & kInTransaction) != 0;
  bool first = (meta.flags & kFirstOfTransaction) != 0;
  if (!in_transaction && (meta.flags & ~(kNextClient | kOnFullDisk | kAsRead | kReportsReads)) != 0) return false;
  if (inside != (in_transaction && !first)) return false;
  return !inside || (meta.session == before->session && meta.sequence == before->sequence);
}

}  // namespace

BatchBuilder::BatchBuilder(const BatchHeader& header) {
  payload_.reserve(kBatchHeaderBytes + kBatchCommandBytes + 4 * kLengthBytes);  // the shortest batches
  Writer out(payload_);
  const uint8_t version = header.rules().unit_budgets ? kBatchVersion : 2;
  const bool has_audience = version >= 3 && !header.audience.empty();
  out.u8(version);
  out.u8((has_audience ? kHasAudience : 0) | (version >= 3 && header.limits.is_cached ? kIsCached : 0));
  out.u16(0);
  out.u32(header.cluster_version);
  out.id(header.epoch);
  out.i64(header.log_time_ms);
  out.id(header.origin.node);
  out.id(header.origin.incarnation);
  out.u64(header.origin.request);
  out.u32(0);
  out.u32(header.limits.collection_kib);
  out.i64(header.wall_time_ms);
  if (version >= 3) {
    out.u32(header.limits.unit_kilowork);
    out.u32(header.limits.unit_kib);
  }
  CHECK(payload_.size() == kHeaderBytes[version]);
  if (has_audience) out.blob(header.audience);
}

size_t BatchBuilder::encoded_size(Args args) {
  size_t size = kBatchCommandBytes + kLengthBytes * args.size();
  for (std::string_view arg : args) size += arg.size();
  return size;
}

size_t BatchBuilder::encoded_size_of_permissions(std::string_view permissions) {
  return permissions.empty() ? 0 : kLengthBytes + permissions.size();
}

void BatchBuilder::add(const CommandMeta& meta, Args args) {
  CHECK(!args.empty() && args.size() <= limits::kMaxLargeCommandArgs);
  uint8_t head[kBatchCommandBytes] = {};
  head[0] = meta.flags | (meta.permissions.empty() ? 0 : kHasPermissions);
  head[1] = meta.database;
  head[2] = (meta.is_untouching ? kIsUntouching : 0) | (meta.has_shard_lock ? kHasShardLock : 0);
  head[3] = meta.more_databases;
  store_le(head + 4, static_cast<uint32_t>(args.size()));
  store_le(head + 8, meta.session.value);
  store_le(head + 16, meta.sequence);
  store_le(head + 24, meta.ack);
  size_t need = payload_.size() + encoded_size(args);
  if (need > payload_.capacity()) payload_.reserve(std::max(need, payload_.capacity() * 2));
  payload_.append(reinterpret_cast<const char*>(head), sizeof head);
  for (std::string_view arg : args) {
    uint8_t length[kLengthBytes];
    store_le(length, static_cast<uint32_t>(arg.size()));
    payload_.append(reinterpret_cast<const char*>(length), sizeof length);
    payload_.append(arg);
  }
  if (!meta.permissions.empty()) Writer(payload_).blob(meta.permissions);
  ++commands_;
}

void set_times(std::string& payload, int64_t log_time_ms, int64_t wall_time_ms) {
  CHECK(payload.size() >= kHeaderBytes[2] && payload[0] >= 2);
  store_le(reinterpret_cast<uint8_t*>(payload.data()) + kLogTimeOffset, log_time_ms);
  store_le(reinterpret_cast<uint8_t*>(payload.data()) + kWallTimeOffset, wall_time_ms);
}

void set_limits(std::string& payload, const EntryLimits& limits) {
  CHECK(payload.size() >= kHeaderBytes[2] && payload[0] >= 2);
  auto* header = reinterpret_cast<uint8_t*>(payload.data());
  store_le(header + kCollectionLimitOffset, limits.collection_kib);
  if (payload[0] < 3) return;
  header[1] = (header[1] & ~kIsCached) | (limits.is_cached ? kIsCached : 0);
  store_le(header + kUnitLimitsOffset, limits.unit_kilowork);
  store_le(header + kUnitLimitsOffset + 4, limits.unit_kib);
}

std::string BatchBuilder::finish() && {
  store_le(reinterpret_cast<uint8_t*>(payload_.data()) + kCommandsAt, commands_);
  return std::move(payload_);
}

std::string BatchBuilder::finish_before_part() && {
  payload_[1] |= kIsPart;
  return std::move(payload_);
}

Result<BatchReader> BatchReader::open(std::string_view payload) {
  if (payload.size() < kHeaderBytes[1] || payload.size() > limits::kMaxBatchBytes) {
    return fail(ErrorCode::kCorrupt, fmt::format("log entry of {} bytes is not a batch of commands", payload.size()));
  }
  Reader in(payload);
  uint8_t version = in.u8();
  uint8_t flags = in.u8();
  uint16_t reserved = in.u16();
  if (version == 0 || version > kBatchVersion || flags > (version >= 3 ? kHasAudience | kIsCached | kIsPart : 0)) {
    return fail(ErrorCode::kUnsupported,
                fmt::format("log entry has batch format {} with flags {}; this build reads formats up to {}", version,
                            flags, kBatchVersion));
  }
  BatchReader reader;
  reader.header_.cluster_version = in.u32();
  reader.header_.epoch = in.id<Epoch>();
  reader.header_.log_time_ms = in.i64();
  reader.header_.origin.node = in.id<NodeId>();
  reader.header_.origin.incarnation = in.id<Incarnation>();
  reader.header_.origin.request = in.u64();
  reader.commands_ = in.u32();
  reader.header_.limits.collection_kib = in.u32();
  reader.header_.wall_time_ms = version == 1 ? reader.header_.log_time_ms : in.i64();
  if (version >= 3) {
    reader.header_.limits.unit_kilowork = in.u32();
    reader.header_.limits.unit_kib = in.u32();
    reader.header_.limits.is_cached = (flags & kIsCached) != 0;
  }
  if (flags & kHasAudience) reader.header_.audience = in.blob();
  const bool has_right_format = (version >= 3) == (reader.header_.rules().unit_budgets);
  if (!in.ok() || reserved != 0 || !has_right_format || (version == 1 && reader.header_.limits.collection_kib != 0))
    return fail(ErrorCode::kCorrupt, "log entry's batch header is damaged");

  ((flags & kIsPart) != 0 ? reader.part_ : reader.rest_) = as_text(in.raw(in.remaining()));
  std::string_view rest = reader.rest_;
  CommandMeta before;
  const int known_flags = kKnownFlags | (reader.header_.rules().scripts_on_full_disk ? kOnFullDisk : 0) |
                          (reader.header_.rules().scripts_as_reads ? kAsRead : 0) |
                          (reader.header_.rules().reported_reads ? kReportsReads : 0);
  for (uint32_t i = 0; i < reader.commands_; ++i) {
    size_t size = command_size(rest);
    if (size == 0) return fail(ErrorCode::kCorrupt, fmt::format("log entry's command {} is damaged", i));
    CommandMeta meta = load_meta(rest.data());
    if (!is_allowed(meta, reader.header_.rules()))
      return fail(ErrorCode::kCorrupt, fmt::format("log entry's command {} is damaged", i));
    if ((meta.flags & ~known_flags) != 0) {
      return fail(ErrorCode::kUnsupported, fmt::format("log entry's command {} has unknown flags {}", i, meta.flags));
    }
    if (!may_follow(i == 0 ? nullptr : &before, meta)) {
      return fail(ErrorCode::kCorrupt, fmt::format("log entry's command {} breaks a transaction", i));
    }
    before = meta;
    rest.remove_prefix(size);
  }
  if ((before.flags & kInTransaction) && !(before.flags & kLastOfTransaction)) {
    return fail(ErrorCode::kCorrupt, "log entry's last transaction has no end");
  }
  if (!rest.empty()) {
    return fail(ErrorCode::kCorrupt, fmt::format("log entry has {} bytes after its last command", rest.size()));
  }
  return reader;
}

bool BatchReader::next(CommandMeta& meta, std::vector<std::string_view>& args) {
  if (rest_.empty()) return false;
  meta = load_meta(rest_.data());
  uint32_t count = load_u32(rest_, 4);
  args.resize(count);
  size_t at = kBatchCommandBytes;
  for (uint32_t i = 0; i < count; ++i) {
    size_t size = load_u32(rest_, at);
    args[i] = rest_.substr(at + kLengthBytes, size);
    at += kLengthBytes + size;
  }
  if ((rest_[0] & kHasPermissions) != 0) {
    meta.permissions = rest_.substr(at + kLengthBytes, load_u32(rest_, at));
    at += kLengthBytes + meta.permissions.size();
  }
  rest_.remove_prefix(at);
  return true;
}

}  // namespace mneme::kv
