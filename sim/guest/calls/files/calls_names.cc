// System calls that open, create, link, rename and remove files and directories.
#include <linux/magic.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/vfs.h>

#include <climits>
#include <filesystem>

#include "sim/guest/calls/files/calls.h"
#include "sim/guest/calls/files/moves.h"
#include "sim/guest/calls/files/paths.h"
#include "sim/guest/kernel/sdk_calls.h"
#include "sim/guest/kernel/system_files.h"

namespace mneme::sim::guest {

namespace {

// A read-only mount does not protect the host's named pipes.
bool is_named_pipe(const HostFd& file) {
  struct statfs system{};
  return S_ISFIFO(file.status().st_mode) && (::fstatfs(file.get(), &system) != 0 || system.f_type != PIPEFS_MAGIC);
}

// The max length of a path on the simulated disk. Leaves room for one more name, because restore() needs whole paths.
constexpr size_t kMaxPathBytes = PATH_MAX - 2 * NAME_MAX;

// Executes the call. In a Workplace, EOVERFLOW gets a remark, because it would puzzle the user; see
// sandbox/host_view.h.
int64_t execute_change(Call& c) {
  const int64_t result = c.execute();
  if (result == -EOVERFLOW && c.kernel.command.workplace)
    c.kernel.machine.world().trace().remark(
        "a write below a folder of another owner or group has failed with EOVERFLOW; to allow it, put the path of the "
        "folder to write in into any variable of the environment");
  return result;
}

// Executes a call that changes these entries. A change in an unknown directory would not reach the simulated disk.
int64_t change_entries(Call& c, std::string_view what, const std::same_as<DirectoryEntry> auto&... entries) {
  if (((entries.on_disk && entries.on_disk->size() > kMaxPathBytes) || ...)) return -ENAMETOOLONG;
  c.kernel.mirror.before_real_change(what, std::get<0>(std::tie(entries...)).on_disk);
  const int64_t result = execute_change(c);
  return result == 0 && !(static_cast<bool>(entries.parent) && ...) ? c.unsupported() : result;
}

// Call when the real directory `parent` has a new name for the file.
int64_t name_added(Call& c, const HostFd& parent, const std::optional<std::string>& on_disk, const struct stat& status,
                   FileAccess access) {
  if (const int64_t error = on_disk ? c.kernel.mirror.added(*on_disk, status) : 0) return error;
  touch(c, parent.status(), FileAccess::kModification);
  touch(c, status, access);
  if (on_disk) c.kernel.mirror.take_time(S_ISDIR(status.st_mode) ? "make directory" : "open", *on_disk);
  return 0;
}

int64_t file_created(Call& c, const HostFd& file, int flags) {
  Mirror& mirror = c.kernel.mirror;
  const struct stat status = file.status();
  if (status.st_nlink == 0) {
    if (mirror.has(status) && !(flags & O_EXCL)) mirror.added_unnamed(status);  // linkat() can give it a name
    touch(c, status, FileAccess::kCreation);
    return 0;
  }
  // The path that the guest gave may end in a symbolic link.
  const std::filesystem::path path = read_link(file.link());
  const HostFd parent = open_in_guest(c, path.parent_path());
  return name_added(c, parent, mirror.path_in(parent, path.filename()), status, FileAccess::kCreation);
}

// `at` is the index of the path among the arguments. The flags follow it, except in creat().
int64_t open_file(Call& c, int directory, size_t at) {
  const int flags = c.number == SYS_creat ? O_CREAT | O_TRUNC | O_WRONLY : c.as_int(at + 1);
  const std::string given = absolute_path(c, directory, c.text(c[at]));
  const bool is_normal = !given.contains("/.") && !given.contains("//");
  const std::string path = is_normal ? given : std::filesystem::path(given).lexically_normal().string();
  if (const int64_t result = path.starts_with("/proc/") ? open_proc(c, path.substr(6), c[at], flags) : kNative;
      result != kNative)
    return result;
  if (is_sdk_library(path)) return execute_on_sdk_library(c, at);
  HostFd found = open_in_guest(c, given);
  const bool asks_guest = !found && !is_plainly_missing(c, given);
  if (asks_guest) found = locate(c, {c[at], directory});
  if (is_named_pipe(found)) {
    if (!c.kernel.mirror.attributes_of(found.status())) return -EACCES;
    return c.number == SYS_creat ? -EOPNOTSUPP : open_named_pipe(c, found, at + 1);
  }
  if ((flags & (O_ACCMODE | O_CREAT | O_TRUNC)) == O_RDONLY || (flags & O_PATH))
    return asks_guest ? c.execute() : kNative;
  if (path == "/dev/stderr" && is_console(found.status()))
    c.arguments[at + 1] = O_RDWR | (flags & O_CLOEXEC);  // see sandbox.h
  c.kernel.mirror.adopt(found);
  if (c.kernel.mirror.has_shared_volumes() && (flags & (found ? O_TRUNC : O_CREAT)))
    c.kernel.mirror.before_real_change(found ? "truncation" : "creation",
                                       DirectoryEntry(c, {c[at], directory}).on_disk);
  if (c.kernel.machine.disk().failures.full && !found && (flags & O_CREAT))
    if (const int64_t error = c.kernel.mirror.admit_growth(DirectoryEntry(c, {c[at], directory}).parent)) return error;
  c.kernel.mirror.find_closes();  // Look now, because the new descriptor would hide an earlier close of the file.
  const int64_t fd = execute_change(c);
  const HostFd file = c.fd(fd);
  if (!S_ISREG(file.status().st_mode)) return fd;
  // The overlay's copy of a hard link has a new inode number.
  if (c.kernel.command.workplace && found) c.kernel.mirror.adopt(file);
  int64_t error = 0;
  if (!found || (flags & O_TMPFILE) == O_TMPFILE)
    error = file_created(c, file, flags);
  else if (flags & O_TRUNC)
    error = resize_file(c, file, 0, [] { return int64_t{0}; });
  if (error == 0) return fd;
  c.thread.tracee.execute(SYS_close, {static_cast<uint64_t>(fd)});
  return error;
}

int64_t add_entry(Call& c, const DirectoryEntry& entry) {
  if (c.kernel.machine.disk().failures.full && entry.status().st_mode == 0)
    if (const int64_t error = c.kernel.mirror.admit_growth(entry.parent)) return error;
  if (const int64_t error = change_entries(c, "creation", entry)) return error;
  return name_added(c, entry.parent, entry.on_disk, entry.status(), FileAccess::kCreation);
}

int64_t add_name(Call& c, PathArgument path) { return add_entry(c, DirectoryEntry(c, path)); }

int64_t link_file(Call& c, PathArgument old_path, PathArgument new_path, int flags = 0) {
  const HostFd original =
      locate(c, old_path, (flags & AT_EMPTY_PATH) | (flags & AT_SYMLINK_FOLLOW ? 0 : AT_SYMLINK_NOFOLLOW));
  c.kernel.mirror.adopt(original);
  const DirectoryEntry entry(c, new_path);
  if (const int64_t error = change_entries(c, "creation", entry)) return error;
  c.kernel.mirror.linked(original.status(), entry.status());
  return name_added(c, entry.parent, entry.on_disk, entry.status(), FileAccess::kChange);
}

int64_t make_node(Call& c, PathArgument path, uint64_t mode) {
  return S_ISCHR(mode) || S_ISBLK(mode) ? -EPERM : add_name(c, path);
}

int64_t remove_name(Call& c, PathArgument path) {
  const DirectoryEntry entry(c, path);
  const struct stat status = entry.on_disk ? entry.adopt(c.kernel.mirror) : entry.status();
  if (const int64_t error = change_entries(c, "removal", entry)) return error;
  touch(c, entry.parent.status(), FileAccess::kModification);
  touch(c, status, FileAccess::kChange);
  if (!entry.on_disk) return 0;
  c.kernel.mirror.removed(*entry.on_disk, status);
  c.kernel.mirror.take_time("remove", *entry.on_disk);
  return 0;
}

int64_t rename_file(Call& c, PathArgument old_path, PathArgument new_path, int flags = 0) {
  if (flags & RENAME_WHITEOUT) return -EINVAL;
  const DirectoryEntry from(c, old_path), to(c, new_path);
  const struct stat moved = from.adopt(c.kernel.mirror), replaced = to.adopt(c.kernel.mirror);
  // Like any overlay, refuse to rename a directory of the lower layer. restore() expects these at their original paths.
  for (const struct stat& status : {moved, flags & RENAME_EXCHANGE ? replaced : moved})
    if (const auto file = c.kernel.mirror.find(status); file && file->inode->directory && file->inode->is_adopted)
      return -EXDEV;
  int64_t error = change_entries(c, "rename", from, to);
  if (error == -EXDEV) error = move_by_copying(c.kernel.mirror.private_files, from, to, flags);
  if (error != 0) return error;
  if (moved.st_ino == replaced.st_ino && moved.st_dev == replaced.st_dev) return 0;  // two names of one file both stay
  for (const DirectoryEntry* entry : {&from, &to}) touch(c, entry->parent.status(), FileAccess::kModification);
  for (const struct stat* status : {&moved, &replaced}) touch(c, *status, FileAccess::kChange);
  if (!from.on_disk || !to.on_disk) return 0;
  c.kernel.mirror.renamed(*from.on_disk, *to.on_disk, replaced, (flags & RENAME_EXCHANGE) != 0);
  c.kernel.mirror.take_time("rename", *from.on_disk);
  return 0;
}

int64_t change_root(Call& c) {
  Process& process = *c.thread.process;
  if (process.user.effective != 0) return -EPERM;
  HostFd directory = locate(c, {c[0]});
  if (const int64_t error = c.execute()) return error;
  std::string path = read_link(directory.link());
  process.root =
      path == "/" ? nullptr : std::make_shared<ChangedRoot>(ChangedRoot{std::move(path), std::move(directory)});
  return 0;
}

constexpr CallKind kNameCalls[] = {
    {SYS_chroot, change_root},
    {SYS_open, [](Call& c) { return open_file(c, AT_FDCWD, 0); }},
    {SYS_creat, [](Call& c) { return open_file(c, AT_FDCWD, 0); }},
    {SYS_openat, [](Call& c) { return open_file(c, c.as_int(0), 1); }},
    {SYS_mkdir, [](Call& c) { return add_name(c, {c[0]}); }},
    {SYS_mkdirat, [](Call& c) { return add_name(c, path_at(c, 0)); }},
    {SYS_symlink, [](Call& c) { return add_name(c, {c[1]}); }},
    {SYS_symlinkat, [](Call& c) { return add_name(c, path_at(c, 1)); }},
    {SYS_link, [](Call& c) { return link_file(c, {c[0]}, {c[1]}); }},
    {SYS_linkat, [](Call& c) { return link_file(c, path_at(c, 0), path_at(c, 2), c.as_int(4)); }},
    {SYS_mknod, [](Call& c) { return make_node(c, {c[0]}, c[1]); }},
    {SYS_mknodat, [](Call& c) { return make_node(c, path_at(c, 0), c[2]); }},
    {SYS_unlink, [](Call& c) { return remove_name(c, {c[0]}); }},
    {SYS_rmdir, [](Call& c) { return remove_name(c, {c[0]}); }},
    {SYS_unlinkat, [](Call& c) { return remove_name(c, path_at(c, 0)); }},
    {SYS_rename, [](Call& c) { return rename_file(c, {c[0]}, {c[1]}); }},
    {SYS_renameat, [](Call& c) { return rename_file(c, path_at(c, 0), path_at(c, 2)); }},
    {SYS_renameat2, [](Call& c) { return rename_file(c, path_at(c, 0), path_at(c, 2), c.as_int(4)); }},
    {SYS_openat2, always<-ENOSYS>},  // programs must expect kernels without it
};

}  // namespace

int64_t bind_to_path(Call& call, const HostFd& /*socket*/) {
  sockaddr_un address{};
  call.read(call[1], &address, std::min<size_t>(static_cast<socklen_t>(call[2]), sizeof address));
  const std::string path(address.sun_path, std::ranges::find(address.sun_path, '\0'));
  if (address.sun_family != AF_UNIX || path.empty()) return kNative;
  return add_entry(call, DirectoryEntry(call, AT_FDCWD, path));
}

std::span<const CallKind> file_calls() {
  static const std::vector<CallKind> kAll = [] {
    std::vector<CallKind> all(std::begin(kNameCalls), std::end(kNameCalls));
    for (const std::span<const CallKind> part :
         {file_content_calls(), file_sync_calls(), file_attribute_calls(), extended_attribute_calls()})
      all.insert(all.end(), part.begin(), part.end());
    return all;
  }();
  return kAll;
}

}  // namespace mneme::sim::guest
