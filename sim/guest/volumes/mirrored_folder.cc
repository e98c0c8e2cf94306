#include "sim/guest/volumes/mirrored_folder.h"

#include <fmt/format.h>

#include <filesystem>
#include <ranges>

#include "sim/world/file_system/file_system.h"

namespace mneme::sim::guest {

namespace {

void copy_to(const HostFd& real, const SparseBytes& content) {
  const std::vector<uint64_t> sectors = content.written_sectors();
  for (size_t first = 0, end = 0; first < sectors.size(); first = end) {
    while (end < sectors.size() && sectors[end] - sectors[first] == end - first) ++end;
    const uint64_t offset = sectors[first] * kSector;
    Bytes bytes(std::min((end - first) * kSector, content.size() - offset));
    content.read(offset, bytes);
    CHECK(::pwrite(real.get(), bytes.data(), bytes.size(), static_cast<off_t>(offset)) == std::ssize(bytes));
  }
  CHECK(::ftruncate(real.get(), static_cast<off_t>(content.size())) == 0);
}

SparseBytes content_of(const HostFd& file) {
  SparseBytes content;
  const HostFd readable(::open(file.link().c_str(), O_RDONLY));
  Bytes chunk(limits::kMiB);
  for (ssize_t got = 0; (got = ::read(readable.get(), chunk.data(), chunk.size())) > 0;) {
    const uint64_t offset = content.size();
    content.resize(offset + static_cast<uint64_t>(got));
    content.write(offset, ByteView(chunk).first(static_cast<size_t>(got)));
  }
  return content;
}

void create_real(const HostFd& data, const char* path, const Inode& inode) {
  if (inode.directory)
    CHECK(::mkdirat(data.get(), path, 0700) == 0);
  else if (S_ISSOCK(inode.attributes.mode) || S_ISFIFO(inode.attributes.mode))
    CHECK(::mknodat(data.get(), path, inode.attributes.mode & S_IFMT, 0) == 0);
  else if (!inode.target.empty())
    CHECK(::symlinkat(inode.target.c_str(), data.get(), path) == 0);
  else
    copy_to(HostFd(::openat(data.get(), path, O_CREAT | O_EXCL | O_WRONLY, 0600)), inode.content.cached());
}

void rewrite_real(const HostFd& data, const char* path, const Inode& inode) {
  ::fchmodat(data.get(), path, 0600, 0);
  // Linux refuses to open a running program for writing. In that case nothing can have changed its content.
  if (const HostFd real(::openat(data.get(), path, O_WRONLY | O_TRUNC | O_NOFOLLOW)); real)
    copy_to(real, inode.content.cached());
}

void remove_real(const HostFd& data, const std::string& path) {
  std::error_code ignored;
  std::filesystem::remove_all(data.link() + "/" + path, ignored);
}

void remove_former_names(const HostFd& data, const std::string& path, const Inode& directory) {
  for (const std::string& name : directory.adopted_names)
    if (!directory.entries.contains(name)) remove_real(data, path.empty() ? name : fmt::format("{}/{}", path, name));
}

}  // namespace

// The simulator would follow a guest's symbolic link into the host's files. But all parents in a path of the tree are
// directories that were created or examined here, and no call below follows a link in the last part.
void restore(MirroredFolder& folder, bool has_var) {
  const HostFd& data = folder.real;
  const std::shared_ptr<Inode> root = folder.disk.tree().find(folder.path);
  const auto former = std::exchange(folder.files, {{data.status().st_ino, {root, folder.path}}});
  std::map<uint64_t, std::string> first_names;  // Keyed by Inode::number.
  remove_former_names(data, "", *root);
  auto all = folder.disk.tree().cached();
  std::erase_if(all, [&](const auto& one) {
    const std::string& path = one.first;
    if (path == ".." || path == folder.path) return true;
    return folder.path.empty() ? !has_var && path.starts_with("../") : !folder.contains(path);
  });
  for (const auto& [on_disk, inode] : all) {
    const std::string path = folder.relative(on_disk);
    struct stat status{};
    const auto examine = [&] { return ::fstatat(data.get(), path.c_str(), &status, AT_SYMLINK_NOFOLLOW) == 0; };
    const bool exists = examine(), is_first = first_names.emplace(inode->number, path).second;
    const bool is_same = exists && former.contains(status.st_ino) && former.at(status.st_ino).inode == inode;
    const bool stays =
        is_first && (is_same || (exists && S_ISDIR(status.st_mode) && inode->directory && inode->is_adopted));
    if (exists && !stays) remove_real(data, path);
    if (!is_first) {
      CHECK(::linkat(data.get(), first_names.at(inode->number).c_str(), data.get(), path.c_str(), 0) == 0);
      continue;
    }
    if (!stays)
      create_real(data, path.c_str(), *inode);
    else if (inode->directory)
      remove_former_names(data, path, *inode);
    else if (S_ISREG(status.st_mode))
      rewrite_real(data, path.c_str(), *inode);
    CHECK(examine());
    folder.files[status.st_ino] = {inode, on_disk};
  }
  // Directories get their modes after their files, because a mode may forbid access to them.
  for (const auto& [path, inode] : std::views::reverse(all))
    if (inode->target.empty())
      CHECK(::fchmodat(data.get(), folder.relative(path), inode->attributes.mode & ALLPERMS, 0) == 0);
  if (const mode_t mode = root->attributes.mode; S_ISDIR(mode))  // a guest has set it
    CHECK(::fchmodat(data.get(), ".", mode & ALLPERMS, 0) == 0);
}

std::shared_ptr<Inode> adopt_real(FileSystem& file_system, const DiskTree::Place& place, const HostFd& real) {
  const struct stat status = real.status();
  const bool is_regular = S_ISREG(status.st_mode);
  auto inode = file_system.adopt(place, S_ISDIR(status.st_mode), is_regular ? content_of(real) : SparseBytes());
  inode->attributes.mode = status.st_mode;
  if (is_regular) inode->attributes.modified = status.st_mtim.tv_sec % INT32_MAX * 1'000'000'000;
  if (char target[PATH_MAX] = {};
      S_ISLNK(status.st_mode) && ::readlinkat(real.get(), "", target, sizeof target - 1) > 0)
    inode->target = target;
  return inode;
}

void make_durable(DiskState& disk, const std::string& folder) {
  auto all = disk.tree().cached();
  all.emplace_back("", disk.tree().find(""));
  for (const auto& [path, inode] : all) {
    if (!folder.empty() && !(path + '/').starts_with(folder + '/')) continue;
    DiskSync sync{.inode = inode, .with_attributes = true};
    disk.file_system().begin_sync(sync);
    disk.file_system().end_sync(sync);
  }
}

}  // namespace mneme::sim::guest
