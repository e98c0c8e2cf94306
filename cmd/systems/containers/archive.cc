#include "cmd/systems/containers/archive.h"

#include <archive.h>
#include <archive_entry.h>
#include <fmt/format.h>

#include <filesystem>
#include <fstream>
#include <memory>

namespace mneme::cmd {

namespace {

constexpr size_t kChunkBytes = 256 << 10;

using ArchiveReader = std::unique_ptr<archive, int (*)(archive*)>;

ArchiveReader new_reader() {
  ArchiveReader reader(archive_read_new(), archive_read_free);
  archive_read_support_filter_gzip(reader.get());
  archive_read_support_filter_zstd(reader.get());
  archive_read_support_format_tar(reader.get());
  archive_read_support_format_empty(reader.get());
  return reader;
}

std::unexpected<Error> error_of(archive* reader) {
  return fail(ErrorCode::kInvalid, fmt::format("it is cut short, damaged, or no tar archive ({})",
                                               archive_error_string(reader) ?: "no cause"));
}

std::string without_outer_slashes(std::string_view path) {
  while (path.starts_with('/') || path.starts_with("./")) path.remove_prefix(path.find('/') + 1);
  while (path.ends_with('/')) path.remove_suffix(1);
  return std::string(path);
}

Result<void> read_entries(archive* reader, const OnEntry& on_entry) {
  std::string chunk(kChunkBytes, '\0');
  const ByteSource content = [&]() -> Result<std::string_view> {
    const ssize_t got = archive_read_data(reader, chunk.data(), chunk.size());
    if (got < 0) return error_of(reader);
    return std::string_view(chunk.data(), static_cast<size_t>(got));
  };
  for (archive_entry* entry = nullptr;;) {
    const int status = archive_read_next_header(reader, &entry);
    if (status == ARCHIVE_EOF) return {};
    // ARCHIVE_WARN is accepted, because libarchive warns of names that are not ASCII.
    if (status != ARCHIVE_OK && status != ARCHIVE_WARN) return error_of(reader);
    if (!TRY(on_entry(without_outer_slashes(archive_entry_pathname(entry) ?: ""), entry, content))) return {};
  }
}

Result<bool> read_plain_file(const std::filesystem::path& path,
                             const std::function<Result<void>(const ByteSource&)>& use) {
  std::error_code ignored;
  if (!std::filesystem::is_regular_file(path, ignored)) return false;
  std::ifstream file(path, std::ios::binary);
  std::string chunk(kChunkBytes, '\0');
  TRY(use([&]() -> Result<std::string_view> {
    if (file.read(chunk.data(), std::ssize(chunk)).bad() || !file.is_open())
      return fail(ErrorCode::kInvalid, "cannot read " + path.string());
    return std::string_view(chunk.data(), static_cast<size_t>(file.gcount()));
  }));
  return true;
}

}  // namespace

Result<void> read_archive(const ByteSource& source, const OnEntry& on_entry) {
  const auto read = [](archive* reader, void* from, const void** bytes) -> ssize_t {
    const Result<std::string_view> chunk = (*static_cast<const ByteSource*>(from))();
    if (chunk) return *bytes = chunk->data(), std::ssize(*chunk);
    archive_set_error(reader, EIO, "%s", chunk.error().message.c_str());
    return -1;
  };
  const ArchiveReader reader = new_reader();
  if (archive_read_open(reader.get(), const_cast<ByteSource*>(&source), nullptr, read, nullptr) != ARCHIVE_OK)
    return error_of(reader.get());
  return read_entries(reader.get(), on_entry);
}

// Follows links, because `docker save` writes a repeated layer as a link to its first copy.
Result<bool> read_member(const std::string& holder, const std::string& path,
                         const std::function<Result<void>(const ByteSource&)>& use) {
  constexpr int kMaxLinks = 4;
  std::filesystem::path wanted = std::filesystem::path(without_outer_slashes(path)).lexically_normal();
  if (wanted.string().starts_with("..")) return false;
  if (std::error_code ignored; std::filesystem::is_directory(holder, ignored))
    return read_plain_file(holder / wanted, use);
  bool is_found = false, is_link = true;
  const auto look = [&](const std::string& name, archive_entry* entry, const ByteSource& content) -> Result<bool> {
    if (name != wanted.string()) return true;
    const char *soft = archive_entry_symlink(entry), *hard = archive_entry_hardlink(entry);
    is_link = soft || hard;
    is_found = !is_link;
    if (is_link) wanted = (soft ? wanted.parent_path() / soft : std::filesystem::path(hard)).lexically_normal();
    if (is_found) TRY(use(content));
    return false;
  };
  for (int links = 0; links <= kMaxLinks && is_link; ++links) {
    is_link = false;
    const ArchiveReader reader = new_reader();
    if (archive_read_open_filename(reader.get(), holder.c_str(), kChunkBytes) != ARCHIVE_OK)
      return error_of(reader.get());
    TRY(read_entries(reader.get(), look));
  }
  return is_found;
}

}  // namespace mneme::cmd
