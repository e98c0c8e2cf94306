#include "sim/guest/calls/files/moves.h"

#include <filesystem>

namespace mneme::sim::guest {

namespace {

// The host's file system that has this folder of the guest, or would have it.
dev_t device_on_host(const HostFd& folder) {
  struct stat status{};
  std::filesystem::path path = read_link(folder.link());
  while (::stat(path.c_str(), &status) != 0 && path.has_relative_path()) path = path.parent_path();
  return status.st_dev;
}

// Follows no symbolic link, because a link could lead to the host's files. Returns false if something was not copied.
bool copy_with_times(PrivateFiles& files, const std::filesystem::path& from, const std::filesystem::path& to,
                     dev_t device) {
  struct stat status{};
  if (::lstat(from.c_str(), &status) != 0 || status.st_dev != device) return false;
  const FileAttributes attributes = files.keep(status);
  std::error_code error;
  if (S_ISDIR(status.st_mode)) {
    if (::mkdir(to.c_str(), 0700) != 0) return false;
    const std::set<std::filesystem::path> entries(std::filesystem::directory_iterator(from, error), {});
    for (const std::filesystem::path& inner : entries)
      if (!copy_with_times(files, inner, to / inner.filename(), device)) return false;
  } else if (S_ISLNK(status.st_mode)) {
    std::filesystem::copy_symlink(from, to, error);
  } else if (S_ISREG(status.st_mode)) {
    std::filesystem::copy_file(from, to, error);
  } else if (::mknod(to.c_str(), status.st_mode & S_IFMT, 0) != 0) {
    return false;
  }
  if (error) return false;
  (void)!::lchown(to.c_str(), status.st_uid, status.st_gid);
  if (!S_ISLNK(status.st_mode)) ::chmod(to.c_str(), status.st_mode & ALLPERMS);
  if (::lstat(to.c_str(), &status) != 0) return false;
  files.keep(status) = attributes;
  return true;
}

// Also removes read-only folders, such as those of Go's modules.
void remove_tree(const std::filesystem::path& path) {
  namespace fs = std::filesystem;
  std::error_code ignored;
  if (fs::is_directory(fs::symlink_status(path, ignored))) {
    fs::permissions(path, fs::perms::owner_all, fs::perm_options::add, ignored);
    for (const fs::path& inner : std::vector<fs::path>(fs::directory_iterator(path, ignored), {})) remove_tree(inner);
  }
  fs::remove(path, ignored);
}

}  // namespace

int64_t move_by_copying(PrivateFiles& files, const DirectoryEntry& from, const DirectoryEntry& to, int flags) {
  const struct stat folder = from.parent.status();
  if (!files.has(folder) || !files.has(to.parent.status()) || (flags & RENAME_EXCHANGE) ||
      device_on_host(from.parent) != device_on_host(to.parent))
    return -EXDEV;
  for (const DirectoryEntry* entry : {&from, &to})
    if (entry->name.empty() || entry->name == "." || entry->name == "..") return -EBUSY;
  if (from.status().st_mode == 0) return -ENOENT;
  for (const DirectoryEntry* entry : {&from, &to})
    if (::access(entry->parent.link().c_str(), W_OK) != 0) return -errno;
  const std::string original = from.parent.link() + '/' + from.name, copy = to.parent.link() + "/.mneme-move";
  const int64_t result = copy_with_times(files, original, copy, folder.st_dev)
                             ? or_errno(::renameat2(AT_FDCWD, copy.c_str(), to.parent.get(), to.name.c_str(),
                                                    static_cast<unsigned>(flags)))
                             : -EXDEV;
  remove_tree(result == 0 ? original : copy);
  return result;
}

}  // namespace mneme::sim::guest
