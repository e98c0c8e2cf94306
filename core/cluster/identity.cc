#include "core/cluster/identity.h"

#include <fmt/format.h>

#include "core/base/hash.h"
#include "core/cluster/config.h"
#include "core/store/limits.h"

namespace mneme::node {

namespace {

constexpr std::string_view kIdentityMagic{"MNEMEID\0", 8};
constexpr uint32_t kIdentityVersion = 1;
constexpr char kIdentityFile[] = "identity";
constexpr char kIdentityCopy[] = "identity-copy";
constexpr size_t kMaxIdentityBytes = 64 * limits::kKiB;

std::unexpected<Error> damaged_identity(std::string_view why) {
  return fail(ErrorCode::kCorrupt,
              fmt::format("file {}: {}; replace this node, or restore a backup into a new one", kIdentityFile, why));
}

}  // namespace

Incarnation Identity::incarnation_of(NodeId id) const {
  for (auto& [member, incarnation] : members)
    if (member == id) return incarnation;
  return Incarnation();
}

ClusterId cluster_id_of(const std::vector<std::pair<NodeId, Incarnation>>& members, const Config& config) {
  Bytes bytes;
  Writer writer(bytes);
  writer.u32(config.shards);
  writer.u32(config.replication_factor);
  for (auto& [node, incarnation] : members) {
    writer.id(node);
    writer.id(incarnation);
  }
  writer.raw(config.together.text());
  uint64_t hash = xxh3(ByteView(bytes));
  return ClusterId(hash == 0 ? 1 : hash);
}

Bytes encode(const Identity& identity) {
  Bytes bytes;
  Writer writer(bytes);
  writer.raw(kIdentityMagic);
  writer.u32(kIdentityVersion);
  writer.u32(identity.founded() ? 1 : 0);
  writer.id(identity.node);
  writer.id(identity.incarnation);
  writer.id(identity.cluster);
  writer.u32(static_cast<uint32_t>(identity.members.size()));
  writer.u32(identity.data_format);
  for (auto& [node, incarnation] : identity.members) {
    writer.id(node);
    writer.id(incarnation);
  }
  writer.u64(xxh3(ByteView(bytes)));
  return bytes;
}

Result<Identity> decode_identity(ByteView bytes) {
  if (bytes.size() < 56) return damaged_identity("it is too short");
  Reader whole(bytes);
  ByteView body = whole.raw(bytes.size() - 8);
  if (whole.u64() != xxh3(body)) return damaged_identity("its checksum does not match");
  Reader reader(body);
  if (as_text(reader.raw(8)) != kIdentityMagic) return damaged_identity("its magic number is wrong");
  if (uint32_t version = reader.u32(); version != kIdentityVersion)
    return fail(ErrorCode::kUnsupported,
                fmt::format("file {} has format version {}, this build reads version {}: use a newer build",
                            kIdentityFile, version, kIdentityVersion));
  Identity identity;
  const uint32_t state = reader.u32();
  identity.node = reader.id<NodeId>();
  identity.incarnation = reader.id<Incarnation>();
  identity.cluster = reader.id<ClusterId>();
  const uint32_t count = reader.u32();
  identity.data_format = reader.u32();
  if (identity.data_format > kDataFormat)
    return fail(ErrorCode::kUnsupported,
                fmt::format("the data directory has format {}, this release reads formats up to {}: start the newer "
                            "release again",
                            identity.data_format, kDataFormat));
  if (count > limits::kMaxGroupReplicas) return damaged_identity("it names too many members");
  for (uint32_t i = 0; i < count; ++i) {
    NodeId node = reader.id<NodeId>();
    identity.members.emplace_back(node, reader.id<Incarnation>());
  }
  if (!reader.ok() || !reader.at_end()) return damaged_identity("its length does not match");
  if ((state == 1) != identity.founded()) return damaged_identity("it contradicts itself");
  return identity;
}

static Result<Identity> load_identity_from(env::Disk& disk, const char* file) {
  auto bytes = env::read_file(disk, file, kMaxIdentityBytes);
  if (bytes) {
    // The process that wrote the file may have been killed before the rename was durable. Other nodes will now rely on
    // it.
    TRY(disk.sync_dir(""));
    return decode_identity(*bytes);
  }
  switch (bytes.error().code) {
    // No other data can be used without this file, and another attempt would fail in the same way. So count it as
    // damage.
    case ErrorCode::kIo:
    case ErrorCode::kTooLarge:
    case ErrorCode::kCorrupt: return damaged_identity(bytes.error().message);
    default: return std::unexpected(std::move(bytes).error());
  }
}

Result<Identity> load_identity(env::Disk& disk) {
  auto first = load_identity_from(disk, kIdentityFile);
  if (first || (first.error().code != ErrorCode::kNotFound && first.error().code != ErrorCode::kCorrupt)) return first;
  auto copy = load_identity_from(disk, kIdentityCopy);
  if (!copy && copy.error().code == ErrorCode::kNotFound) return first;
  if (copy || copy.error().code != ErrorCode::kCorrupt) return copy;
  if (first.error().code == ErrorCode::kCorrupt) return first;
  return damaged_identity(fmt::format("it is missing, and {} is damaged", kIdentityCopy));
}

bool is_saved(env::Disk& disk, const Identity& identity) {
  const Bytes bytes = encode(identity);
  return env::read_file(disk, kIdentityFile, kMaxIdentityBytes) == bytes &&
         env::read_file(disk, kIdentityCopy, kMaxIdentityBytes) == bytes;
}

Result<void> save_identity(env::Disk& disk, const Identity& identity) {
  const Bytes bytes = encode(identity);
  TRY(env::replace_file(disk, "", kIdentityFile, bytes));
  return env::replace_file(disk, "", kIdentityCopy, bytes);
}

}  // namespace mneme::node
