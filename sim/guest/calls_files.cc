// System calls about files and directories, including those of /proc.
#include <fmt/format.h>
#include <linux/magic.h>
#include <linux/openat2.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/vfs.h>

#include <filesystem>

#include "core/base/text.h"
#include "sim/guest/call.h"

namespace mneme::sim::guest {

namespace {

// Files of /proc whose real content depends on the host or on real time. "self" stands for any process.
constexpr std::pair<std::string_view, std::string_view> kProcFiles[] = {
    {"self/stat",
     "2 (guest) S 1 1 1 0 -1 4194560 0 0 0 0 0 0 0 0 20 0 1 0 100 102400000 2500 18446744073709551615"
     " 0 0 0 0 0 0 0 0 0 0 0 0 17 0 0 0 0 0 0 0 0 0 0 0 0 0 0\n"},
    {"self/statm", "25000 2500 500 100 0 5000 0\n"},
    {"self/status", "Name:\tguest\nVmSize:\t100000 kB\nVmHWM:\t10000 kB\nVmRSS:\t10000 kB\n"},
    {"meminfo", "MemTotal: 8388608 kB\nMemFree: 4194304 kB\nMemAvailable: 4194304 kB\n"},
    {"cpuinfo", "processor\t: 0\n\n"},
    {"stat", "cpu  0 0 0 0 0 0 0 0 0 0\ncpu0 0 0 0 0 0 0 0 0 0 0\nbtime 1700000000\n"},
    {"loadavg", "0.00 0.00 0.00 1/1 2\n"},
    {"sys/vm/overcommit_memory", "1\n"},
    {"sys/net/core/somaxconn", "4096\n"},
};
constexpr std::string_view kRealProcFiles[] = {"self/exe",     "self/fd",   "self/cmdline",
                                               "self/environ", "self/maps", "self/comm"};

// `name`: without "/proc/". `address`: of the whole path in the guest.
int64_t open_proc(Call& c, std::string name, uint64_t address, int flags) {
  if (!name.empty() && is_digit(name[0])) name.replace(0, name.find('/'), "self");
  for (const std::string_view real : kRealProcFiles)
    if (name == real || name.starts_with("self/fd/")) return kNative;
  for (const auto& [known, text] : kProcFiles) {
    if (name != known) continue;
    const int64_t fd = c.thread.tracee.execute(SYS_memfd_create, {address, flags & O_CLOEXEC ? MFD_CLOEXEC : 0u});
    return fd < 0 || ::pwrite(c.fd(fd).get(), text.data(), text.size(), 0) > 0 ? fd : -ENOMEM;
  }
  return -ENOENT;
}

// What a call's directory and path name.
struct Place {
  bool found = false;                    // the simulator has found the parent directory
  std::optional<std::string> path = {};  // on the simulated disk; nothing: not in /data
};

Place place_of(Call& c, int directory, uint64_t address) {
  std::string path = absolute_path(c, directory, c.text(address));
  while (path.size() > 1 && path.ends_with('/')) path.pop_back();
  const size_t name = path.rfind('/') + 1;
  const HostFd parent = open_in_guest(c, path.substr(0, name));
  const std::optional<std::string> on_disk = c.kernel.mirror.path_of(parent);
  if (!on_disk) return {static_cast<bool>(parent)};
  return {true, *on_disk + (on_disk->empty() ? "" : "/") + path.substr(name)};
}

// Executes a call that changes a name. Only the guest can follow links such as /proc/self/fd/3, so the simulated disk
// would miss a change that is made through one of them.
int64_t change(Call& c, bool found) {
  const int64_t result = c.execute();
  return result == 0 && !found ? c.unsupported() : result;
}

// A read-only mount does not protect the host's named pipes. Guests can make none of their own.
bool is_named_pipe(const HostFd& file) {
  struct statfs system {};
  return S_ISFIFO(file.status().st_mode) && (::fstatfs(file.get(), &system) != 0 || system.f_type != PIPEFS_MAGIC);
}

// Like open_in_guest(), but slower, and follows links such as /proc/self/fd/3 too. Executes calls.
HostFd open_by_guest(Call& c, int directory, uint64_t address) {
  const int64_t fd = c.thread.tracee.execute(SYS_openat, {static_cast<uint64_t>(directory), address, O_PATH});
  HostFd file = c.fd(fd);
  if (file) c.thread.tracee.execute(SYS_close, {static_cast<uint64_t>(fd)});
  return file;
}

// `at`: the place of the path among the arguments; the flags follow it, except in creat().
int64_t open_file(Call& c, int directory, size_t at) {
  const int flags = c.number == SYS_creat ? O_CREAT | O_TRUNC | O_WRONLY : c.as_int(at + 1);
  const std::string given = absolute_path(c, directory, c.text(c[at]));
  const std::string path = std::filesystem::path(given).lexically_normal();
  if (const int64_t result = path.starts_with("/proc/") ? open_proc(c, path.substr(6), c[at], flags) : kNative;
      result != kNative)
    return result;
  Mirror& mirror = c.kernel.mirror;
  const bool writes = (flags & (O_ACCMODE | O_CREAT | O_TRUNC)) != O_RDONLY;
  std::optional<Mirror::Lock> lock;
  if (writes) lock.emplace(mirror);  // suspends, so the path is examined afterwards
  const HostFd found = open_in_guest(c, given);
  if (found ? is_named_pipe(found) : is_named_pipe(open_by_guest(c, directory, c[at]))) return -EACCES;
  if (!writes) return found ? kNative : c.execute();
  if (path == "/dev/stderr") c.arguments[at + 1] = O_RDWR | (flags & O_CLOEXEC);  // see sandbox.h
  const int64_t fd = c.execute();
  const HostFd file = c.fd(fd);
  const std::optional<std::string> on_disk = mirror.path_of(file);
  if (!on_disk) return fd;
  if (const int64_t error = mirror.created(*on_disk, false))
    return c.thread.tracee.execute(SYS_close, {static_cast<uint64_t>(fd)}), error;
  if (flags & O_TRUNC) mirror.truncate(file, 0);
  return fd;
}

int64_t make_directory(Call& c, int directory, uint64_t address) {
  const Mirror::Lock lock(c.kernel.mirror);
  const Place place = place_of(c, directory, address);
  const int64_t result = change(c, place.found);
  return result == 0 && place.path ? c.kernel.mirror.created(*place.path, true) : result;
}

int64_t remove_file(Call& c, int directory, uint64_t address) {
  const Mirror::Lock lock(c.kernel.mirror);
  const Place place = place_of(c, directory, address);
  const int64_t result = change(c, place.found);
  if (result == 0 && place.path) c.kernel.mirror.removed(*place.path);
  return result;
}

int64_t rename_file(Call& c) {
  if (c.number == SYS_renameat2 && (c.as_int(4) & ~RENAME_NOREPLACE)) return -EINVAL;
  const Mirror::Lock lock(c.kernel.mirror);
  const bool plain = c.number == SYS_rename;
  const Place from = plain ? place_of(c, AT_FDCWD, c[0]) : place_of(c, c.as_int(0), c[1]);
  const Place to = plain ? place_of(c, AT_FDCWD, c[1]) : place_of(c, c.as_int(2), c[3]);
  const int64_t result = change(c, from.found && to.found);
  if (result == 0 && from.path && to.path) c.kernel.mirror.renamed(*from.path, *to.path);
  return result;
}

// The simulated disk has no links.
int64_t make_link(Call& c, int directory, uint64_t address) {
  const Mirror::Lock lock(c.kernel.mirror);
  const Place place = place_of(c, directory, address);
  return place.path ? c.unsupported() : change(c, place.found);
}

int64_t resize(Call& c) {
  const HostFd file = c.fd(c.as_int(0));
  if (!c.kernel.mirror.has(file.status()) || (file.flags() & O_ACCMODE) == O_RDONLY) return kNative;
  const Mirror::Lock lock(c.kernel.mirror);
  if (c.number == SYS_ftruncate) return c.kernel.mirror.truncate(file, c[1]);
  if (c.as_int(1) != 0) return c.as_int(1) == FALLOC_FL_KEEP_SIZE ? 0 : -EOPNOTSUPP;
  return c.kernel.mirror.truncate(file, std::max(c[2] + c[3], static_cast<uint64_t>(file.status().st_size)));
}

int64_t resize_by_name(Call& c) {
  const Mirror::Lock lock(c.kernel.mirror);
  const HostFd file = open_in_guest(c, absolute_path(c, AT_FDCWD, c.text(c[0])));
  if (!S_ISREG(file.status().st_mode) || !c.kernel.mirror.has(file.status())) return change(c, static_cast<bool>(file));
  return c.kernel.mirror.truncate(HostFd(::open(file.link().c_str(), O_WRONLY)), c[1]);
}

int64_t sync_file(Call& c) {
  const HostFd file = c.fd(c.as_int(0));
  return c.kernel.mirror.has(file.status()) ? c.kernel.mirror.sync(file) : kNative;
}

int64_t map_file(Call& c) {
  if (!(c[3] & MAP_SHARED) || (c[3] & MAP_ANONYMOUS)) return kNative;
  // mprotect() can make any shared mapping of a writable file writable.
  const HostFd file = c.fd(c.as_int(4));
  if (c.kernel.mirror.has(file.status()) && (file.flags() & O_ACCMODE) == O_RDWR) c.kernel.mirror.mapped(file);
  return kNative;
}

// Tries again every millisecond instead of blocking.
int64_t lock_file(Call& c) {
  const int command = c.as_int(1);
  if (c.number == SYS_flock ? (command & LOCK_NB) != 0 : command != F_SETLKW && command != F_OFD_SETLKW) return kNative;
  c.arguments[1] = c.number == SYS_flock ? c[1] | LOCK_NB : command == F_SETLKW ? F_SETLK : F_OFD_SETLK;
  for (;;) {
    if (const int64_t result = c.execute(); result != -EAGAIN) return result;
    if (c.wait({}, c.kernel.env.clock.now() + 1ms) == Waited::kSignal) return Tracee::kInterrupted;
  }
}

// Hides what differs between runs: the numbers of devices, pipes and sockets, and real times. The host's files keep
// their time of modification, which Python compares with that in its compiled files.
int64_t file_status(Call& c) {
  const uint64_t address = c[c.number == SYS_newfstatat ? 2 : 1];
  if (const int64_t error = c.execute()) return error;
  auto status = c.get<struct stat>(address);
  const auto& own = c.kernel.own_devices;
  const bool is_file = S_ISREG(status.st_mode) || S_ISDIR(status.st_mode) || S_ISLNK(status.st_mode);
  const auto device = std::ranges::find(own, status.st_dev);
  if (device != own.end()) status.st_dev = 0xf000 + static_cast<dev_t>(device - own.begin());
  if (device != own.end() || !is_file || status.st_nlink == 0) status.st_mtim = {kEpochMs / 1000, 0};
  if (status.st_dev == 0xf000 || (device == own.end() && (status.st_nlink == 0 || !is_file)))
    status.st_ino = 1 + status.st_rdev;
  status.st_atim = status.st_ctim = status.st_mtim;
  return c.put(address, status), 0;
}

int64_t file_system_status(Call& c) {
  if (const int64_t error = c.execute()) return error;
  struct statfs status {};
  status.f_type = EXT4_SUPER_MAGIC;
  status.f_bsize = status.f_frsize = 4096;
  status.f_blocks = status.f_files = status.f_ffree = 1 << 24;
  status.f_bfree = status.f_bavail = c.kernel.machine.disk().failures.full ? 0 : 1 << 23;
  status.f_namelen = 255;
  return c.put(c[1], status), 0;
}

constexpr CallKind kFileCalls[] = {
    {SYS_open, [](Call& c) { return open_file(c, AT_FDCWD, 0); }},
    {SYS_creat, [](Call& c) { return open_file(c, AT_FDCWD, 0); }},
    {SYS_openat, [](Call& c) { return open_file(c, c.as_int(0), 1); }},
    {SYS_mkdir, [](Call& c) { return make_directory(c, AT_FDCWD, c[0]); }},
    {SYS_mkdirat, [](Call& c) { return make_directory(c, c.as_int(0), c[1]); }},
    {SYS_unlink, [](Call& c) { return remove_file(c, AT_FDCWD, c[0]); }},
    {SYS_rmdir, [](Call& c) { return remove_file(c, AT_FDCWD, c[0]); }},
    {SYS_unlinkat, [](Call& c) { return remove_file(c, c.as_int(0), c[1]); }},
    {SYS_rename, rename_file},
    {SYS_renameat, rename_file},
    {SYS_renameat2, rename_file},
    {SYS_link, [](Call& c) { return make_link(c, AT_FDCWD, c[1]); }},
    {SYS_symlink, [](Call& c) { return make_link(c, AT_FDCWD, c[1]); }},
    {SYS_linkat, [](Call& c) { return make_link(c, c.as_int(2), c[3]); }},
    {SYS_symlinkat, [](Call& c) { return make_link(c, c.as_int(1), c[2]); }},
    {SYS_ftruncate, resize},
    {SYS_fallocate, resize},
    {SYS_truncate, resize_by_name},
    {SYS_fsync, sync_file},
    {SYS_fdatasync, sync_file},
    {SYS_sync, [](Call& c) { return c.kernel.mirror.sync_all(false), int64_t{0}; }},
    {SYS_syncfs, [](Call& c) { return c.kernel.mirror.sync_all(false); }},
    {SYS_msync, [](Call& c) { return c[2] & MS_SYNC ? c.kernel.mirror.sync_all(true) : 0; }},
    {SYS_mmap, map_file, false},
    {SYS_flock, lock_file},
    {SYS_fcntl, lock_file},
    {SYS_stat, file_status, false},
    {SYS_lstat, file_status, false},
    {SYS_fstat, file_status, false},
    {SYS_newfstatat, file_status, false},
    {SYS_statfs, file_system_status},
    {SYS_fstatfs, file_system_status},
    {SYS_setxattr, always<-EOPNOTSUPP>},
    {SYS_fsetxattr, always<-EOPNOTSUPP>},
    // Programs must expect kernels without these.
    {SYS_statx, always<-ENOSYS>},
    {SYS_openat2, always<-ENOSYS>},
};

}  // namespace

std::span<const CallKind> file_calls() { return kFileCalls; }

std::string absolute_path(Call& call, int directory, const std::string& path) {
  if (path.starts_with('/')) return path;
  std::error_code ignored;
  const std::string link = directory == AT_FDCWD ? "cwd" : fmt::format("fd/{}", directory);
  return std::filesystem::read_symlink(fmt::format("/proc/{}/{}", call.thread.tracee.id(), link), ignored) / path;
}

HostFd open_in_guest(Call& call, const std::string& path) {
  const open_how how{.flags = O_PATH, .resolve = RESOLVE_IN_ROOT | RESOLVE_NO_MAGICLINKS};
  for (;;) {
    const long fd = ::syscall(SYS_openat2, call.kernel.root().get(), path.c_str(), &how, sizeof how);
    if (fd >= 0 || errno != EAGAIN) return HostFd(fd);  // EAGAIN: something was renamed anywhere on the host
  }
}

}  // namespace mneme::sim::guest
