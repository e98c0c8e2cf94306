#include "core/wal/anchor.h"

#include <fmt/format.h>

namespace mneme::wal {

namespace {

constexpr std::string_view kAnchorMagic = "MWLA";
constexpr uint32_t kAnchorVersion = 1;
constexpr std::array<std::string_view, 2> kAnchorNames = {"anchor-1", "anchor-2"};

bool is_lost_file(const Error& error) {
  return error.code == ErrorCode::kNotFound || error.code == ErrorCode::kIo || error.code == ErrorCode::kCorrupt ||
         error.code == ErrorCode::kTooLarge;
}

}  // namespace

Bytes encode(const Anchor& anchor) {
  Bytes bytes;
  Writer writer(bytes);
  writer.raw(kAnchorMagic);
  writer.u32(kAnchorVersion);
  writer.id(anchor.identity.cluster);
  writer.id(anchor.identity.node);
  writer.id(anchor.identity.incarnation);
  writer.u64(anchor.log_id);
  writer.u64(anchor.last.segment);
  writer.u64(anchor.last.sequence);
  writer.u32(static_cast<uint32_t>(anchor.summary.size()));
  writer.raw(ByteView(anchor.summary));
  writer.u64(xxh3(ByteView(bytes)));
  bytes.resize((bytes.size() + limits::kBlockBytes - 1) / limits::kBlockBytes * limits::kBlockBytes, kFill);
  return bytes;
}

Result<Anchor> decode_anchor(ByteView bytes) {
  Reader reader(bytes);
  const bool has_magic = as_text(reader.raw(kAnchorMagic.size())) == kAnchorMagic;
  const uint32_t version = reader.u32();
  Anchor anchor;
  anchor.identity.cluster = reader.id<ClusterId>();
  anchor.identity.node = reader.id<NodeId>();
  anchor.identity.incarnation = reader.id<Incarnation>();
  anchor.log_id = reader.u64();
  anchor.last.segment = reader.u64();
  anchor.last.sequence = reader.u64();
  const ByteView summary = reader.raw(reader.u32());
  const ByteView hashed = bytes.first(bytes.size() - reader.remaining());
  if (reader.u64() != xxh3(hashed) || !reader.ok() || !has_magic)
    return fail(ErrorCode::kCorrupt, "its checksum does not match");
  if (version != kAnchorVersion)
    return fail(
        ErrorCode::kUnsupported,
        fmt::format("it has format version {}, and this release reads version {}: start the newer release again",
                    version, kAnchorVersion));
  anchor.summary.assign(summary.begin(), summary.end());
  return anchor;
}

bool is_anchor_name(std::string_view name) { return name == kAnchorNames[0] || name == kAnchorNames[1]; }

std::string AnchorFiles::path(size_t copy) const {
  return fmt::format("{}{}{}", directory_, directory_.empty() ? "" : "/", kAnchorNames[copy]);
}

Result<std::optional<Anchor>> AnchorFiles::load() {
  std::optional<Anchor> newest;
  for (size_t copy = 0; copy < copies_.size(); ++copy) {
    auto bytes = env::read_file(disk_, path(copy), limits::kSegmentBytes);
    Result<Anchor> anchor = bytes ? decode_anchor(*bytes) : std::unexpected(bytes.error());
    if (!anchor && !is_lost_file(anchor.error()))
      return fail(anchor.error().code, fmt::format("{}: {}", path(copy), anchor.error().message));
    if (!anchor) {
      first_ = copy;
      continue;
    }
    copies_[copy].valid = std::move(*bytes);
    if (!newest || anchor->last > newest->last) newest = std::move(*anchor);
  }
  return newest;
}

Result<void> AnchorFiles::open() {
  for (size_t copy = 0; copy < copies_.size(); ++copy) {
    auto file = disk_.open(path(copy), env::OpenMode::kReadWrite);
    if (!file && file.error().code == ErrorCode::kNotFound) file = disk_.open(path(copy), env::OpenMode::kCreate);
    copies_[copy].file = TRY(std::move(file));
    const Bytes valid = std::exchange(copies_[copy].valid, Bytes());
    // Written again and not only synced, because a failed sync may have marked the pages clean. A damaged file may
    // have an unreadable block behind the bytes that write() replaces.
    TRY(valid.empty() ? copies_[copy].file->truncate(0) : copies_[copy].file->write_and_sync(0, valid));
  }
  return disk_.sync_dir(directory_);
}

Result<void> AnchorFiles::write(const Anchor& anchor) {
  const Bytes bytes = encode(anchor);
  for (const size_t copy : {first_, 1 - first_})
    if (auto written = copies_[copy].file->write_and_sync(0, bytes); !written)
      return fail(written.error().code, fmt::format("{}: {}", path(copy), written.error().message));
  return {};
}

}  // namespace mneme::wal
