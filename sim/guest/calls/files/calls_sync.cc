// System calls that make files durable. Writes with O_DSYNC or RWF_DSYNC are in calls_content.cc.
#include <fmt/format.h>
#include <sys/mman.h>
#include <sys/sysmacros.h>

#include <fstream>
#include <sstream>

#include "sim/guest/calls/files/calls.h"

namespace mneme::sim::guest {

namespace {

// Returns the file of a call whose first argument is a descriptor, or nullopt if Linux can answer the call.
std::optional<Mirror::File> file_to_sync(Call& c) {
  const HostFd fd = c.fd(c.as_int(0));
  if (S_ISDIR(fd.status().st_mode)) c.kernel.mirror.adopt(fd);  // The sync of a directory commits the journal.
  return fd.flags() & O_PATH ? std::nullopt : c.kernel.mirror.find(fd.status());
}

int64_t sync_file(Call& c) {
  if (const HostFd fd = c.fd(c.as_int(0));
      S_ISREG(fd.status().st_mode) && c.kernel.mirror.private_files.find(fd.status()))
    return fd.flags() & O_PATH ? -EBADF : c.kernel.mirror.sync_private(fd);
  const auto file = file_to_sync(c);
  return file ? c.kernel.mirror.sync(*file, {}, c.number == SYS_fsync) : kNative;
}

// sync_file_range() neither commits the journal nor flushes the drive's cache.
int64_t write_range_back(Call& c) {
  if (const int64_t error = c.execute()) return error;
  if (const auto file = file_to_sync(c); file && (c[3] & SYNC_FILE_RANGE_WRITE))
    c.kernel.mirror.start_writeback(*file, {c[1], c[2] == 0 ? FileRange().end : c[1] + c[2]});
  return 0;
}

int64_t sync_file_system(Call& c) {
  const HostFd fd = c.fd(c.as_int(0));
  if (!fd || (fd.flags() & O_PATH)) return -EBADF;
  return c.kernel.mirror.has(fd.status()) ? c.kernel.mirror.sync_all() : 0;
}

int64_t sync_everything(Call& c) {
  c.kernel.mirror.sync_all();
  return 0;
}

// The parts of the disk's files that are mapped shared at the addresses [begin, end).
std::vector<std::pair<Mirror::File, FileRange>> mapped_ranges(Call& c, uint64_t begin, uint64_t end) {
  std::vector<std::pair<Mirror::File, FileRange>> ranges;
  std::ifstream maps(fmt::format("/proc/{}/maps", c.thread.tracee.id()));
  for (std::string line; std::getline(maps, line);) {  // "7ffff7fb0000-7ffff7fb2000 rw-s 00001000 00:2a 7   /data/f"
    if (!line.contains("s ")) continue;
    uint64_t from = 0, to = 0, offset = 0;
    unsigned device_major = 0, device_minor = 0;
    char separator = 0;
    std::string rights;
    struct stat status{};
    std::istringstream(line) >> std::hex >> from >> separator >> to >> rights >> offset >> device_major >> separator >>
        device_minor >> std::dec >> status.st_ino;
    status.st_dev = makedev(device_major, device_minor);
    const uint64_t low = std::max(from, begin), high = std::min(to, end);
    const auto file = c.kernel.mirror.find(status);
    if (file && low < high && rights.ends_with('s') && c.kernel.mirror.unseen(*file).is_mapped(*file->inode))
      ranges.emplace_back(*file, FileRange{offset + low - from, offset + high - from});
  }
  return ranges;
}

int64_t sync_mapping(Call& c) {
  if (!(c[2] & MS_SYNC)) return kNative;
  const int64_t result = c.execute();
  if (result != 0 && result != -ENOMEM) return result;  // ENOMEM: Linux syncs the parts that are mapped
  for (const auto& [file, range] : mapped_ranges(c, c[0], c[0] + c[1]))
    if (const int64_t error = c.kernel.mirror.sync(file, range, false)) return error;
  return result;
}

constexpr CallKind kSyncCalls[] = {
    {SYS_fsync, sync_file},         {SYS_fdatasync, sync_file},  {SYS_sync_file_range, write_range_back},
    {SYS_syncfs, sync_file_system}, {SYS_sync, sync_everything}, {SYS_msync, sync_mapping},
};

}  // namespace

std::span<const CallKind> file_sync_calls() { return kSyncCalls; }

}  // namespace mneme::sim::guest
