#include "sim/guest/files/restore.h"

#include <fmt/format.h>

#include <filesystem>
#include <ranges>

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
std::map<ino_t, Mirror::File> restore(const DiskTree& tree, const HostFd& data) {
  std::map<ino_t, Mirror::File> files{{data.status().st_ino, {tree.find(""), ""}}};
  std::map<uint64_t, std::string> first_names;  // by Inode::number
  remove_former_names(data, "", *tree.find(""));
  const auto all = tree.cached();
  for (const auto& [path, inode] : all) {
    if (path == "..") continue;
    struct stat status {};
    const auto examine = [&] { return ::fstatat(data.get(), path.c_str(), &status, AT_SYMLINK_NOFOLLOW) == 0; };
    const bool exists = examine(), stays = exists && S_ISDIR(status.st_mode) && inode->directory && inode->is_adopted;
    if (exists && !stays) remove_real(data, path);
    if (const auto [first, is_first] = first_names.emplace(inode->number, path); !is_first) {
      CHECK(::linkat(data.get(), first->second.c_str(), data.get(), path.c_str(), 0) == 0);
      continue;
    }
    if (stays)
      remove_former_names(data, path, *inode);
    else
      create_real(data, path.c_str(), *inode);
    CHECK(examine());
    files[status.st_ino] = {inode, path};
  }
  // Directories get their modes after their files, because a mode may forbid access to them.
  for (const auto& [path, inode] : std::views::reverse(all))
    if (inode->target.empty() && path != "..")
      CHECK(::fchmodat(data.get(), path.c_str(), inode->attributes.mode & ALLPERMS, 0) == 0);
  if (const mode_t mode = tree.find("")->attributes.mode; S_ISDIR(mode))  // a guest has set it
    CHECK(::fchmodat(data.get(), ".", mode & ALLPERMS, 0) == 0);
  return files;
}

}  // namespace mneme::sim::guest
