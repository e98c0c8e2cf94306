// System calls that read, write, resize, map and lock regular files.
#include <sys/file.h>
#include <sys/mman.h>

#include <algorithm>

#include "sim/guest/calls/files/calls.h"
#include "sim/guest/calls/files/paths.h"
#include "sim/guest/host/random_instructions.h"
#include "sim/guest/kernel/sdk_calls.h"
#include "sim/guest/leniency.h"

namespace mneme::sim::guest {

namespace {

constexpr size_t kSentAtOnce = 64 * limits::kKiB;  // The chunk size of sendfile(). An empty pipe takes this many bytes.

// One read or write of a regular file.
struct FileTransfer {
  const HostFd& fd;
  const struct stat& status;
  std::optional<off_t> offset;  // If unset, the transfer uses and advances the descriptor's position.

  off_t begin() const { return offset ? *offset : ::lseek(fd.get(), 0, SEEK_CUR); }
  void ends_at(off_t end) const {
    if (!offset) ::lseek(fd.get(), end, SEEK_SET);
  }
};

bool is_valid_range(off_t offset, size_t bytes) {
  return offset >= 0 && bytes <= static_cast<uint64_t>(INT64_MAX - offset);
}

// With O_DIRECT, a disk moves only whole sectors. A tmpfs has no such rule.
bool is_misaligned(int flags, off_t offset, std::span<const iovec> buffers) {
  auto bits = static_cast<uint64_t>(offset);
  for (const iovec& buffer : buffers) bits |= reinterpret_cast<uint64_t>(buffer.iov_base) | buffer.iov_len;
  return (flags & O_DIRECT) && bits % kSector != 0;
}

// Reads up to `max_bytes` into `bytes`. Returns 0, or the error.
int64_t read_content(Call& c, const FileTransfer& from, off_t offset, size_t max_bytes, Bytes& bytes) {
  bytes.resize(std::min(max_bytes, static_cast<size_t>(std::max<off_t>(from.status.st_size - offset, 0))));
  const auto file = c.kernel.mirror.find(from.status);
  const int64_t got = file ? c.kernel.mirror.read(*file, from.fd, static_cast<uint64_t>(offset), bytes)
                           : or_errno(::pread(from.fd.get(), bytes.data(), bytes.size(), offset));
  bytes.resize(static_cast<size_t>(std::max<int64_t>(got, 0)));
  touch(c, from.status, FileAccess::kRead);
  return std::min<int64_t>(got, 0);
}

void take_read_time(Call& c, const struct stat& status, uint64_t bytes) {
  if (const auto file = c.kernel.mirror.find(status))
    c.kernel.mirror.take_time("read", file->path, MachineDisk::Kind::kRead, bytes);
}

// `flags` are the flags of open(). Suspends.
int64_t write_content(Call& c, const FileTransfer& to, off_t offset, std::string_view bytes, int flags) {
  Mirror& mirror = c.kernel.mirror;
  const auto file = mirror.find(to.status);
  const int64_t written = file ? mirror.write(*file, to.fd, static_cast<uint64_t>(offset), bytes)
                               : or_errno(::pwrite(to.fd.get(), bytes.data(), bytes.size(), offset));
  if (written <= 0) return written;
  to.ends_at(offset + written);
  touch(c, to.status, FileAccess::kModification);
  if (!file) return written;
  const FileRange range{static_cast<uint64_t>(offset), static_cast<uint64_t>(offset + written)};
  if (flags & O_DIRECT) mirror.start_writeback(*file, range);
  mirror.take_time("write", file->path, MachineDisk::Kind::kWrite, range.end - range.begin);
  const int64_t error = flags & O_DSYNC ? mirror.sync(*file, range, (flags & O_SYNC) == O_SYNC) : 0;
  return error != 0 ? error : written;
}

int64_t write_private_file(Call& c, const FileTransfer& to, size_t bytes) {
  const int flags = to.fd.flags();
  const bool syncs = (flags & O_DSYNC) || (c.number == SYS_pwritev2 && (c[5] & (RWF_DSYNC | RWF_SYNC)));
  if (c.kernel.machine.disk().failures.full &&
      ((flags & O_APPEND) || to.begin() + static_cast<off_t>(bytes) > to.status.st_size))
    if (const int64_t error = c.kernel.mirror.admit_growth(to.fd)) return error;
  touch(c, to.status, FileAccess::kModification);
  if (!syncs) return kNative;
  const int64_t written = c.execute();
  return written <= 0 ? written : c.kernel.mirror.sync_private(to.fd) ?: written;
}

bool is_open_for_writing(const HostFd& fd) { return fd && (fd.flags() & O_ACCMODE) != O_RDONLY; }

int64_t send_chunk(Call& c, const HostFd& out, std::string_view bytes) {
  const struct stat status = out.status();
  if (is_sdk_output(c.kernel, out, status))
    return add_sdk_output(c.kernel, *c.thread.process, bytes), std::ssize(bytes);
  if (!S_ISREG(status.st_mode) || !c.kernel.mirror.attributes_of(status)) return write_bytes(c, out, bytes);
  const FileTransfer to{out, status, {}};
  return write_content(c, to, to.begin(), bytes, out.flags());
}

int64_t send_file(Call& c) {
  const HostFd out = c.fd(c.as_int(0)), in = c.fd(c.as_int(1));
  const struct stat status = in.status();
  const FileTransfer from{in, status, c[2] == 0 ? std::nullopt : std::optional(c.get<off_t>(c[2]))};
  if (c.bad_address()) return -EFAULT;
  if (!in || (in.flags() & (O_WRONLY | O_PATH))) return -EBADF;
  const off_t begin = from.begin();
  if (!is_valid_range(begin, c[3])) return -EINVAL;
  if (!is_open_for_writing(out)) return -EBADF;
  const bool to_pipe = S_ISFIFO(out.status().st_mode);
  if ((!S_ISREG(status.st_mode) && c[3] > 0) || (!to_pipe && (out.flags() & O_APPEND))) return -EINVAL;
  const auto max_bytes = static_cast<int64_t>(std::min(c[3], to_pipe ? kSentAtOnce : kMaxCallBytes));
  int64_t total = 0;
  for (Bytes chunk; total < max_bytes;) {
    int64_t sent =
        read_content(c, from, begin + total, std::min(static_cast<size_t>(max_bytes - total), kSentAtOnce), chunk);
    if (!chunk.empty()) sent = send_chunk(c, out, as_text(chunk));
    if (sent < 0 && total == 0) return sent;
    total += std::max<int64_t>(sent, 0);
    if (chunk.empty() || sent < std::ssize(chunk)) break;
  }
  from.ends_at(begin + total);
  c.put(c[2], begin + total);
  take_read_time(c, status, static_cast<uint64_t>(total));
  return total;
}

// --- Sizes

int64_t truncate_file(Call& c) {
  const bool by_name = c.number == SYS_truncate;
  const HostFd file = by_name ? locate(c, {c[0]}) : c.fd(c.as_int(0));
  if (S_ISREG(file.status().st_mode) && c[1] <= INT64_MAX && (by_name || is_open_for_writing(file))) {
    c.kernel.mirror.adopt(file);
    return resize_file(c, file, c[1], [&] { return c.execute(); });
  }
  const int64_t error = c.execute();
  return error != 0 ? error : c.unsupported();  // the simulated disk would miss the change
}

// A tmpfs would take memory for all the space, so the real file only gets the size.
int64_t allocate_space(Call& c) {
  Mirror& mirror = c.kernel.mirror;
  const HostFd fd = c.fd(c.as_int(0));
  const struct stat status = fd.status();
  const auto offset = static_cast<off_t>(c[2]), length = static_cast<off_t>(c[3]);
  constexpr int kPunch = FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE;
  const int mode = c.as_int(1);
  const bool is_known = mode == kPunch || (mode & ~(FALLOC_FL_KEEP_SIZE | FALLOC_FL_ZERO_RANGE)) == 0;
  const bool is_private = S_ISREG(status.st_mode) && mirror.private_files.find(status);
  if ((!mirror.has(status) && !is_private) || !is_open_for_writing(fd) || length <= 0 || !is_valid_range(offset, c[3]))
    return kNative;
  if (!is_known) return -EOPNOTSUPP;
  const FileRange range{c[2], c[2] + c[3]};
  const auto file = mirror.find(status);
  if (!(mode & FALLOC_FL_KEEP_SIZE) && offset + length > status.st_size) {
    if (const int64_t error = mirror.admit_growth(fd)) return error;
    const auto grow = [&] { return or_errno(::ftruncate(fd.get(), offset + length)); };
    if (const int64_t error = file ? mirror.resize(*file, fd, range.end, grow) : grow()) return error;
  }
  if (mode & (FALLOC_FL_PUNCH_HOLE | FALLOC_FL_ZERO_RANGE)) {
    if (file) mirror.zeroed(*file, range);
    if (::fallocate(fd.get(), kPunch, offset, length) != 0) return -errno;
  }
  uint64_t& reserved = mirror.attributes_of(status)->reserved;
  reserved = mode == kPunch ? reserved - std::min(reserved, c[3]) : std::clamp(range.end, reserved, reserved + c[3]);
  touch(c, status, FileAccess::kModification);
  if (file) mirror.take_time("truncate", file->path);
  return 0;
}

// --- Mappings and locks

int64_t map_file(Call& c) {
  if (c[3] & MAP_ANONYMOUS) return kNative;
  const HostFd fd = c.fd(c.as_int(4));
  if (!(c[3] & MAP_SHARED)) {  // A private mapping reaches the simulator only if it is executable.
    const int64_t address = c.execute();
    if (address < 0) return address;
    const auto begin = static_cast<uint64_t>(address);
    trap_random_instructions(c.thread.tracee, fd, begin, c[5], c[1]);
    c.kernel.staller.map_code(c.thread, begin, begin + c[1]);
    return address;
  }
  if (c[2] & PROT_WRITE) c.kernel.staller.share_memory(c.thread);
  if (const auto file = c.kernel.mirror.find(fd.status()); file && (fd.flags() & O_ACCMODE) == O_RDWR) {
    c.kernel.mirror.unseen(*file).mapped(file->inode, fd, (c[2] & PROT_WRITE) != 0);
    if (c[2] & PROT_WRITE) leniency::note(c.kernel.machine, leniency::kMappings);
  }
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

constexpr CallKind kContentCalls[] = {
    {SYS_sendfile, send_file},       {SYS_truncate, truncate_file}, {SYS_ftruncate, truncate_file},
    {SYS_fallocate, allocate_space}, {SYS_mmap, map_file, false},   {SYS_flock, lock_file},
    {SYS_fcntl, lock_file},
};

}  // namespace

std::span<const CallKind> file_content_calls() { return kContentCalls; }

std::optional<off_t> given_offset(const Call& call) {
  const auto offset = static_cast<off_t>(call[3]);
  constexpr long kWithOffset[] = {SYS_pread64, SYS_preadv, SYS_pwrite64, SYS_pwritev};
  if (std::ranges::count(kWithOffset, call.number) > 0 || (call.number == SYS_pwritev2 && offset != -1)) return offset;
  return {};
}

int64_t read_file(Call& call, const HostFd& fd, const struct stat& status, std::span<const iovec> buffers) {
  if (!call.kernel.mirror.has(status) || !call.kernel.mirror.attributes_of(status)) return kNative;
  const FileTransfer from{fd, status, given_offset(call)};
  const off_t offset = from.begin();
  size_t wanted = 0;
  for (const iovec& buffer : buffers) wanted += buffer.iov_len;
  if (!is_valid_range(offset, wanted)) return -EINVAL;
  if (wanted == 0) return 0;
  if (offset < status.st_size && is_misaligned(fd.flags(), offset, buffers)) return -EINVAL;
  Bytes bytes;
  if (const int64_t error = read_content(call, from, offset, wanted, bytes)) return error;
  for (ByteView rest = bytes; const iovec& buffer : buffers) {
    const size_t count = std::min(rest.size(), buffer.iov_len);
    if (count > 0 && !call.thread.tracee.write(reinterpret_cast<uint64_t>(buffer.iov_base), rest.data(), count))
      return -EFAULT;
    rest = rest.subspan(count);
  }
  from.ends_at(offset + std::ssize(bytes));
  take_read_time(call, status, bytes.size());
  return std::ssize(bytes);
}

int64_t write_file(Call& call, const HostFd& fd, const struct stat& status, std::span<const iovec> buffers,
                   std::string_view bytes) {
  const FileTransfer to{fd, status, given_offset(call)};
  if (bytes.empty() || !is_valid_range(to.offset.value_or(0), bytes.size())) return kNative;
  if (is_sdk_output(call.kernel, fd, status)) {
    add_sdk_output(call.kernel, *call.thread.process, bytes);
    return std::ssize(bytes);
  }
  if (call.kernel.mirror.private_files.has(status)) return write_private_file(call, to, bytes.size());
  if (!call.kernel.mirror.has(status)) {
    touch(call, status, FileAccess::kModification);
    return kNative;
  }
  const int more = call.number == SYS_pwritev2 ? call.as_int(5) : 0;
  if (more & ~(RWF_HIPRI | RWF_DSYNC | RWF_SYNC | RWF_APPEND)) return -EOPNOTSUPP;
  const int flags = fd.flags() | (more & RWF_DSYNC ? O_DSYNC : 0) | (more & RWF_SYNC ? O_SYNC : 0);
  const off_t offset = (flags & O_APPEND) || (more & RWF_APPEND) ? status.st_size : to.begin();
  return is_misaligned(flags, offset, buffers) ? -EINVAL : write_content(call, to, offset, bytes, flags);
}

int64_t resize_file(Call& call, const HostFd& fd, uint64_t size, const std::function<int64_t()>& resize_real) {
  const struct stat status = fd.status();
  const auto file = call.kernel.mirror.find(status);
  if (const int64_t error = file ? call.kernel.mirror.resize(*file, fd, size, resize_real) : resize_real())
    return error;
  touch(call, status, FileAccess::kModification);
  if (file) call.kernel.mirror.take_time("truncate", file->path);
  return 0;
}

}  // namespace mneme::sim::guest
