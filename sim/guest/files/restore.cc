#include "sim/guest/files/restore.h"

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
  else if (S_ISSOCK(inode.attributes.mode))
    CHECK(::mknodat(data.get(), path, S_IFSOCK, 0) == 0);
  else if (!inode.target.empty())
    CHECK(::symlinkat(inode.target.c_str(), data.get(), path) == 0);
  else
    copy_to(HostFd(::openat(data.get(), path, O_CREAT | O_EXCL | O_WRONLY, 0600)), inode.content.cached());
}

}  // namespace

// The simulator would follow a guest's symbolic link into the host's files. But all parents in a path of the tree are
// directories that were created here, and no call below follows a link in the last part.
std::map<ino_t, Mirror::File> restore(const DiskTree& tree, const HostFd& data) {
  const ino_t root = data.status().st_ino;
  std::map<ino_t, Mirror::File> files{{root, {tree.find(""), ""}}};
  std::map<uint64_t, std::string> first_names;  // by Inode::number
  for (const auto& [path, inode] : tree.cached()) {
    if (const auto [first, is_first] = first_names.emplace(inode->number, path); !is_first) {
      CHECK(::linkat(data.get(), first->second.c_str(), data.get(), path.c_str(), 0) == 0);
      continue;
    }
    create_real(data, path.c_str(), *inode);
    struct stat status {};
    CHECK(::fstatat(data.get(), path.c_str(), &status, AT_SYMLINK_NOFOLLOW) == 0);
    files[status.st_ino] = {inode, path};
  }
  // Directories get their modes after their files, because a mode may forbid access to them.
  for (const auto& [real, file] : std::views::reverse(files))
    if (file.inode->target.empty())
      CHECK(::fchmodat(data.get(), real == root ? "." : file.path.c_str(), file.inode->attributes.mode & ALLPERMS, 0) ==
            0);
  return files;
}

}  // namespace mneme::sim::guest
