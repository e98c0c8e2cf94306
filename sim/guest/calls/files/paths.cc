#include "sim/guest/calls/files/paths.h"

#include <fmt/format.h>
#include <linux/openat2.h>

namespace mneme::sim::guest {

namespace {

// Returns the descriptor, or -errno.
int64_t open_below_root(Call& call, const std::string& path, uint64_t flags, uint64_t resolve = RESOLVE_NO_MAGICLINKS) {
  const open_how how{.flags = O_PATH | flags, .resolve = RESOLVE_IN_ROOT | resolve};
  const ChangedRoot* changed = call.thread.process->root.get();
  const bool is_inside = changed && path.starts_with(changed->path + '/');
  const int root = (is_inside ? changed->directory : call.kernel.root()).get();
  for (;;) {
    const int64_t fd =
        or_errno(::syscall(SYS_openat2, root, &path[is_inside ? changed->path.size() : 0], &how, sizeof how));
    if (fd != -EAGAIN) return fd;  // EAGAIN means that a rename happened somewhere on the host.
  }
}

HostFd open_by_guest(Call& call, PathArgument path, uint64_t flags) {
  Tracee& tracee = call.thread.tracee;
  const int64_t fd = tracee.execute(SYS_openat, {static_cast<uint64_t>(path.directory), path.address, O_PATH | flags});
  HostFd file = call.fd(fd);
  if (file) tracee.execute(SYS_close, {static_cast<uint64_t>(fd)});
  return file;
}

// The path is written temporarily below the thread's stack. No thread runs before the old bytes are restored.
HostFd open_text_by_guest(Call& call, int directory, const std::string& path) {
  Tracee& tracee = call.thread.tracee;
  Bytes saved(path.size() + 1);
  const uint64_t address = tracee.stack() - saved.size();
  if (!tracee.read(address, saved.data(), saved.size()) || !tracee.write(address, path.c_str(), saved.size()))
    return {};
  HostFd file = open_by_guest(call, {address, directory}, 0);
  tracee.write(address, saved.data(), saved.size());
  return file;
}

}  // namespace

std::string absolute_path(Call& call, int directory, const std::string& path) {
  if (const auto& root = call.thread.process->root; path.starts_with('/')) return root ? root->path + path : path;
  const std::string link = directory == AT_FDCWD ? "cwd" : fmt::format("fd/{}", directory);
  const std::string folder = read_link(fmt::format("/proc/{}/{}", call.thread.tracee.id(), link));
  return folder.empty() || folder == "/" ? folder + path : folder + '/' + path;
}

HostFd open_in_guest(Call& call, const std::string& path) { return HostFd(open_below_root(call, path, 0)); }

bool is_plainly_missing(Call& call, const std::string& path) {
  // /proc names a removed directory with this suffix, and ".." still leads out of such a directory.
  return !path.contains(" (deleted)") && HostFd(open_below_root(call, path, 0, RESOLVE_NO_SYMLINKS)).get() == -ENOENT;
}

HostFd locate(Call& call, PathArgument path, int flags) {
  const std::string text = call.text(path.address);
  if (text.empty() && (flags & AT_EMPTY_PATH) && path.directory != AT_FDCWD) return call.fd(path.directory);
  const uint64_t how = flags & AT_SYMLINK_NOFOLLOW ? O_NOFOLLOW : 0;
  HostFd file(open_below_root(call, absolute_path(call, path.directory, text), how));
  return file ? std::move(file) : open_by_guest(call, path, how);
}

DirectoryEntry::DirectoryEntry(Call& call, int directory, std::string text) {
  while (text.size() > 1 && text.ends_with('/')) text.pop_back();
  name = text.substr(text.rfind('/') + 1);
  text.replace(text.size() - name.size(), name.size(), ".");
  parent = open_in_guest(call, absolute_path(call, directory, text));
  if (!parent) parent = open_text_by_guest(call, directory, text);
  on_disk = call.kernel.mirror.path_in(parent, name);
}

struct stat DirectoryEntry::adopt(Mirror& mirror) const {
  if (on_disk || mirror.private_files.has(parent.status()))
    mirror.adopt(HostFd(::openat(parent.get(), name.c_str(), O_PATH | O_NOFOLLOW)));
  return status();
}

struct stat DirectoryEntry::status() const {
  struct stat found{};
  ::fstatat(parent.get(), name.c_str(), &found, AT_SYMLINK_NOFOLLOW);
  return found;
}

}  // namespace mneme::sim::guest
