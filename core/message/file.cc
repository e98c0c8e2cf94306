#include "core/message/file.h"

#include "core/base/hash.h"

namespace mneme::message::detail {

namespace {

std::string directory_of(const std::string& path) { return path.contains('/') ? path.substr(0, path.rfind('/')) : ""; }

}  // namespace

Result<void> save_bytes(env::Disk& disk, const std::string& path, std::string_view bytes) {
  TRY(env::check_path(path, false));
  Bytes content;
  Writer writer(content);
  writer.u64(xxh3(bytes));
  writer.raw(bytes);
  if (content.size() > kMaxFileBytes)
    return fail(ErrorCode::kTooLarge,
                fmt::format("{} would have {} bytes; the limit is {}", path, content.size(), kMaxFileBytes));
  return env::replace_file(disk, directory_of(path), path.substr(path.rfind('/') + 1), content);
}

Result<std::optional<std::string>> load_bytes(env::Disk& disk, const std::string& path) {
  auto read = env::read_file(disk, path, kMaxFileBytes);
  if (!read && read.error().code == ErrorCode::kNotFound) return std::nullopt;
  const Bytes content = TRY(read);
  Reader reader(content);
  const uint64_t checksum = reader.u64();
  const ByteView bytes = reader.raw(reader.remaining());
  if (!reader.ok() || checksum != xxh3(bytes))
    return fail(ErrorCode::kCorrupt, fmt::format("the file {} is damaged: its checksum is wrong", path));
  // A process that was killed in save() may have renamed the file without syncing the directory.
  TRY(disk.sync_dir(directory_of(path)));
  return std::string(as_text(bytes));
}

}  // namespace mneme::message::detail
