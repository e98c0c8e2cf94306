// System calls that show and set the modes and times of files. Real files have real times, so the simulator keeps the
// times of all files that a guest can change (Mirror::attributes_of()).
#include <dirent.h>
#include <linux/magic.h>
#include <sys/vfs.h>
#include <utime.h>

#include <algorithm>
#include <cstring>

#include "core/base/text.h"
#include "sim/guest/calls/files/calls.h"
#include "sim/guest/calls/files/paths.h"
#include "sim/guest/kernel/system_files.h"

namespace mneme::sim::guest {

namespace {

constexpr int64_t kNsPerSecond = 1'000'000'000;

// Unlike timespec_of() and duration_of(), these keep times before 1970.
timespec file_time_of(int64_t ns) {
  const int64_t seconds = std::chrono::floor<std::chrono::seconds>(Duration(ns)).count();
  return {seconds, ns - seconds * kNsPerSecond};
}
int64_t ns_of_file_time(timespec time) {
  return std::clamp<int64_t>(time.tv_sec, INT32_MIN, INT64_MAX / kNsPerSecond - 1) * kNsPerSecond + time.tv_nsec;
}

// --- Showing

// Hides what differs between runs: the numbers of devices, pipes and sockets, and real times. The files of the host
// and of an image keep their time of modification, which Python compares with that in its compiled files.
void hide_host(const Kernel& kernel, struct stat& status) {
  constexpr dev_t kFirstDevice = 0xf000;  // The device number that /proc shows.
  const auto& own = kernel.own_devices;
  const bool is_file = S_ISREG(status.st_mode) || S_ISDIR(status.st_mode) || S_ISLNK(status.st_mode);
  const auto device = std::ranges::find(own, status.st_dev);
  const bool is_of_image = S_ISREG(status.st_mode) && kernel.mirror.has(status);
  if (device != own.end()) status.st_dev = kFirstDevice + static_cast<dev_t>(device - own.begin());
  if ((device != own.end() && !is_of_image) || !is_file || status.st_nlink == 0) status.st_mtim = {kEpochMs / 1000, 0};
  if (status.st_dev == kFirstDevice || (device == own.end() && (status.st_nlink == 0 || !is_file)))
    status.st_ino = 1 + status.st_rdev;
  status.st_atim = status.st_ctim = status.st_mtim;
}

int64_t show_status(Call& c, uint64_t address, struct stat status) {
  constexpr uint64_t kPage = FileContent::kPage;
  const FileAttributes* attributes = c.kernel.mirror.attributes_of(status);
  if (PrivateFiles& private_files = c.kernel.mirror.private_files; private_files.has(status))
    private_files.show(status);
  else
    hide_host(c.kernel, status);
  if (c.kernel.command.container) {
    status.st_uid = c.thread.process->user.effective;
    status.st_gid = c.thread.process->group.effective;
  }
  if (attributes) {
    status.st_atim = file_time_of(attributes->accessed);
    status.st_mtim = file_time_of(attributes->modified);
    status.st_ctim = file_time_of(attributes->changed);
    if (S_ISDIR(status.st_mode)) status.st_size = kPage;
    const uint64_t pages = S_ISDIR(status.st_mode) ? 1 : (attributes->reserved + kPage - 1) / kPage;
    status.st_blocks = std::max(status.st_blocks, static_cast<blkcnt_t>(pages * (kPage / S_BLKSIZE)));
  }
  c.put(address, status);
  return address == 0 ? -EFAULT : 0;
}

int64_t status_by_name(Call& c, uint64_t address) {
  int64_t error = c.execute();
  if (error == -ENOENT) error = examine_made_up_file(c, c.number == SYS_newfstatat ? 1 : 0).value_or(error);
  return error != 0 ? error : show_status(c, address, c.get<struct stat>(address));
}

// fstat() needs no permissions, so the simulator answers it itself, which saves the guest a ptrace stop.
int64_t status_by_descriptor(Call& c, uint64_t address) {
  const HostFd fd = c.fd(c.as_int(0));
  if (!fd) return -EBADF;
  struct stat status = fd.status();
  status.st_uid = user_in_guest(c.kernel.command, status.st_uid);
  status.st_gid = group_in_guest(c.kernel.command, status.st_gid);
  return show_status(c, address, status);
}

int64_t status_at(Call& c) {
  const bool has_no_path = c.as_int(3) == AT_EMPTY_PATH && c.as_int(0) >= 0 && c[1] != 0 && c.get<char>(c[1]) == 0;
  return has_no_path ? status_by_descriptor(c, c[2]) : status_by_name(c, c[2]);
}

// Links such as /proc/self/fd/3 and /proc/self/ns/net show a number of the host: "socket:[93127]". It becomes the
// inode number that hide_host() gives these files.
int64_t read_link_call(Call& c) {
  const size_t at = c.number == SYS_readlinkat ? 1 : 0;  // The index of the path among the arguments.
  const std::string path = c.text(c[at]);
  // realpath() asks about each part of a path, so most calls end here.
  if (path.starts_with('/') && !is_digit(path.back()) && !path.contains("/ns/")) return kNative;
  const int64_t size = c.execute();
  std::string target(static_cast<size_t>(std::max<int64_t>(size, 0)), '\0');
  c.read(c[at + 1], target.data(), target.size());
  const size_t number = target.find(":[");
  if (target.starts_with('/') || number == target.npos || !is_digit(target[number + 2])) return size;
  const HostFd link = locate(c, {c[at], at == 1 ? c.as_int(0) : AT_FDCWD}, AT_SYMLINK_NOFOLLOW | AT_EMPTY_PATH);
  if (link.status().st_dev != c.kernel.own_devices.front()) return size;  // an ordinary link with such a text
  std::string shown = (target.substr(0, number) + ":[1]").substr(0, target.size());
  const int64_t shown_size = std::ssize(shown);
  shown.resize(target.size());  // overwrites the rest of the real number
  c.write(c[at + 1], shown.data(), shown.size());
  return shown_size;
}

// This call reaches the simulator only in a Workplace.
int64_t list_directory(Call& c) {
  const int64_t size = c.execute();
  const struct stat status = c.fd(c.as_int(0)).status();
  PrivateFiles& private_files = c.kernel.mirror.private_files;
  if (size <= 0 || !private_files.has(status)) return size;
  Bytes entries(static_cast<size_t>(size));
  c.read(c[1], entries.data(), entries.size());
  for (size_t at = 0; at < entries.size() && !c.bad_address();) {
    dirent64 entry{};
    std::memcpy(&entry, &entries[at], offsetof(dirent64, d_name));
    entry.d_ino = private_files.shown_number(status.st_dev, entry.d_ino);
    std::memcpy(&entries[at], &entry.d_ino, sizeof entry.d_ino);
    at += entry.d_reclen;
  }
  c.write(c[1], entries.data(), entries.size());
  return size;
}

int64_t check_access(Call& c) { return examine_made_up_file(c, c.number == SYS_access ? 0 : 1).value_or(kNative); }

int64_t file_system_status(Call& c) {
  if (const int64_t error = c.execute()) return error;
  struct statfs status{};
  status.f_type = EXT4_SUPER_MAGIC;
  status.f_bsize = status.f_frsize = 4096;
  status.f_blocks = status.f_files = status.f_ffree = 1 << 24;
  status.f_bfree = status.f_bavail = c.kernel.machine.disk().failures.full ? 0 : 1 << 23;
  status.f_namelen = 255;
  c.put(c[1], status);
  return 0;
}

// --- Setting

using NewTimes = std::array<timespec, 2>;  // The access and modification times, as utimensat() takes them.
constexpr NewTimes kSameTimes{{{0, UTIME_OMIT}, {0, UTIME_OMIT}}};

// Executes a call that sets the mode or the times of the file.
int64_t change_attributes(Call& c, const HostFd& file, const NewTimes& times = kSameTimes) {
  c.kernel.mirror.adopt(file);
  if (const int64_t error = c.execute()) return error;
  // The overlay's copy of a hard link has a new inode number.
  if (c.kernel.command.workplace) c.kernel.mirror.adopt(file);
  const struct stat status = file.status();
  const FileAttributes* before = c.kernel.mirror.attributes_of(status);
  if (!before) return 0;
  FileAttributes after = *before;
  after.mode = status.st_mode;
  after.changed = c.kernel.wall_time().count();
  for (const auto& [time, given] : {std::pair(&after.accessed, times[0]), std::pair(&after.modified, times[1])})
    if (given.tv_nsec != UTIME_OMIT) *time = given.tv_nsec == UTIME_NOW ? after.changed : ns_of_file_time(given);
  c.kernel.mirror.set_attributes(status, after);
  return 0;
}

NewTimes given_times(Call& c, uint64_t address) {
  if (address == 0) return {{{0, UTIME_NOW}, {0, UTIME_NOW}}};
  if (c.number == SYS_utimensat) return c.get<NewTimes>(address);
  if (c.number == SYS_utime) {
    const auto given = c.get<utimbuf>(address);
    return {{{given.actime, 0}, {given.modtime, 0}}};
  }
  const auto given = c.get<std::array<timeval, 2>>(address);
  const auto convert = [](timeval time) { return timespec{time.tv_sec, time.tv_usec % 1'000'000 * 1000}; };
  return {convert(given[0]), convert(given[1])};
}

int64_t set_times(Call& c, PathArgument path, uint64_t address, int flags = 0) {
  const NewTimes times = given_times(c, address);
  if (times[0].tv_nsec == UTIME_OMIT && times[1].tv_nsec == UTIME_OMIT) return 0;
  return change_attributes(c, path.address == 0 ? c.fd(path.directory) : locate(c, path, flags), times);
}

constexpr CallKind kAttributeCalls[] = {
    {SYS_stat, [](Call& c) { return status_by_name(c, c[1]); }, false},
    {SYS_lstat, [](Call& c) { return status_by_name(c, c[1]); }, false},
    {SYS_fstat, [](Call& c) { return status_by_descriptor(c, c[1]); }, false},
    {SYS_newfstatat, status_at, false},
    {SYS_statx, always<-ENOSYS>},  // programs must expect kernels without it
    {SYS_readlink, read_link_call, false},
    {SYS_readlinkat, read_link_call, false},
    {SYS_getdents64, list_directory, false},
    {SYS_access, check_access, false},
    {SYS_faccessat, check_access, false},
    {SYS_faccessat2, check_access, false},
    {SYS_statfs, file_system_status},
    {SYS_fstatfs, file_system_status},
    {SYS_chmod, [](Call& c) { return change_attributes(c, locate(c, {c[0]})); }},
    {SYS_fchmodat, [](Call& c) { return change_attributes(c, locate(c, path_at(c, 0))); }},
    {SYS_fchmod, [](Call& c) { return change_attributes(c, c.fd(c.as_int(0))); }},
    {SYS_utime, [](Call& c) { return set_times(c, {c[0]}, c[1]); }},
    {SYS_utimes, [](Call& c) { return set_times(c, {c[0]}, c[1]); }},
    {SYS_futimesat, [](Call& c) { return set_times(c, path_at(c, 0), c[2]); }},
    {SYS_utimensat, [](Call& c) { return set_times(c, path_at(c, 0), c[2], c.as_int(3)); }},
};

}  // namespace

std::span<const CallKind> file_attribute_calls() { return kAttributeCalls; }

void touch(Call& call, const struct stat& status, FileAccess access) {
  Mirror& mirror = call.kernel.mirror;
  const bool changes_private_file = access != FileAccess::kRead && mirror.private_files.has(status);
  FileAttributes* times = changes_private_file ? &mirror.private_files.keep(status) : mirror.attributes_of(status);
  if (!times) return;
  const int64_t now = call.kernel.wall_time().count();
  // With the mount option relatime, only the first read after a change counts, and then one per day.
  const bool is_due = times->accessed <= std::max({times->modified, times->changed, now - Duration(24h).count()});
  if (access == FileAccess::kCreation || (access == FileAccess::kRead && is_due)) times->accessed = now;
  if (access >= FileAccess::kModification) times->modified = now;
  if (access >= FileAccess::kChange) times->changed = now;
}

}  // namespace mneme::sim::guest
