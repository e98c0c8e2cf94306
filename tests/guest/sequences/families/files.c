// Files, directories and links: names, contents, sizes, modes, times, mappings, locks and sendfile().
//
// The native run may use ext4, tmpfs or an overlay, so no step depends on what differs between these: O_DIRECT, blocks,
// times of access, and the order of entries.
#include <fcntl.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/sendfile.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/uio.h>
#include <sys/un.h>

#include "tests/guest/sequences/sequence.h"

enum { kSlots = 4, kMostBytes = 9000, kHome = 50, kLongAgo = 1000000 };

static int fds[kSlots];
static char bytes[kMostBytes];

static const char* any_path(void) {
  static const char* const kUsual[] = {"a", "b", "c", "d", "e", "d/a", "d/b"};
  static const char* const kOdd[] = {
      "e/a", "d/e", "d/", "c/", "./a", "d//a", "e/.", "", "/proc/self/fd/50/b", "/dev/fd/50/c", "/dev/fd/50/d/b"};
  return below(4) > 0 ? kUsual[below(COUNT(kUsual))] : kOdd[below(COUNT(kOdd))];
}

static int any_fd(void) { return fds[below(kSlots)]; }
static int any_directory(void) { return below(8) > 0 ? ONE_OF(AT_FDCWD, kHome) : any_fd(); }
static long any_offset(void) { return ONE_OF(-1, 0, 0, 1, 511, 512, 4095, 4096, 5000, 70000); }
static long any_length(void) { return ONE_OF(0, 1, 7, 512, 4096, 4097, kMostBytes); }
static char* any_buffer(void) { return below(20) > 0 ? bytes : NULL; }

// -1: not a regular file.
static long size_of(int fd) {
  struct stat status;
  return fstat(fd, &status) == 0 && S_ISREG(status.st_mode) ? status.st_size : -1;
}

static void note_bytes(const char* from, long count) {
  unsigned hash = 0;
  for (long i = 0; i < count; ++i) hash = hash * 31 + (unsigned char)from[i];
  if (count > 0) note("bytes %x", hash);
}

static void note_position(int fd) {
  if (size_of(fd) >= 0) note("at %ld of %ld", lseek(fd, 0, SEEK_CUR), size_of(fd));
}

void begin(void) {
  dup2(open(".", O_RDONLY), kHome);
  mkdir("d", 0755);
  const char* const paths[kSlots] = {"a", "a", "b", "d/a"};
  for (int slot = 0; slot < kSlots; ++slot) fds[slot] = open(paths[slot], O_RDWR | O_CREAT, 0644);
}

// --- Names

static void open_file(void) {
  const int slot = below(kSlots), at = any_directory();
  const char* path = any_path();
  const int flags = ONE_OF(O_RDONLY, O_WRONLY, O_RDWR, O_RDWR) | ONE_OF(0, O_CREAT, O_CREAT, O_CREAT | O_EXCL) |
                    ONE_OF(0, 0, O_TRUNC, O_APPEND, O_DSYNC, O_SYNC, O_NOFOLLOW, O_PATH, O_TMPFILE);
  const int fd =
      answer(openat(at, path, flags, ONE_OF(0666, 0666, 0444, 0200)), "openat(%d, %s, %#o)", at, path, flags);
  if (fd < 0) return;
  close(fds[slot]);
  fds[slot] = fd;
}

static void close_file(void) {
  const int slot = below(kSlots);
  answer(close(fds[slot]), "close(%d)", fds[slot]);
  fds[slot] = -1;
}

static void make_directory(void) {
  const int at = any_directory();
  const char* path = any_path();
  answer(at == AT_FDCWD ? mkdir(path, 0777) : mkdirat(at, path, 0700), "mkdirat(%d, %s)", at, path);
}

static void remove_name(void) {
  const int at = any_directory(), flags = ONE_OF(0, 0, AT_REMOVEDIR);
  const char* path = any_path();
  const int result = at != AT_FDCWD ? unlinkat(at, path, flags) : flags ? rmdir(path) : unlink(path);
  answer(result, "unlinkat(%d, %s, %#x)", at, path, flags);
}

static void rename_file(void) {
  const int at = any_directory(), flags = ONE_OF(0, 0, RENAME_NOREPLACE, RENAME_EXCHANGE);
  const char *from = any_path(), *to = any_path();
  answer(renameat2(at, from, AT_FDCWD, to, flags), "renameat2(%d, %s, %s, %d)", at, from, to, flags);
}

static void make_link(void) {
  char by_descriptor[32];
  snprintf(by_descriptor, sizeof by_descriptor, "/proc/self/fd/%d", any_fd());
  const int at = any_directory(), flags = ONE_OF(0, AT_SYMLINK_FOLLOW);
  const char *from = below(3) > 0 ? any_path() : by_descriptor, *to = any_path();
  answer(linkat(AT_FDCWD, from, at, to, flags), "linkat(%s, %d, %s, %#x)", from, at, to, flags);
}

static void make_symbolic_link(void) {
  const int at = any_directory();
  const char *target = any_path(), *path = any_path();
  answer(at == AT_FDCWD ? symlink(target, path) : symlinkat(target, at, path), "symlinkat(%s, %d, %s)", target, at,
         path);
  note_bytes(bytes, answer(readlinkat(at, path, bytes, kMostBytes), "readlinkat()"));
}

static void bind_socket(void) {
  struct sockaddr_un address = {AF_UNIX};
  snprintf(address.sun_path, sizeof address.sun_path, "%s", any_path());
  const int fd = socket(AF_UNIX, SOCK_STREAM, 0);
  answer(bind(fd, &address, sizeof address), "bind(%s)", address.sun_path);
  close(fd);
}

// --- Contents

static void write_file(void) {
  const int fd = any_fd(), flags = ONE_OF(0, RWF_DSYNC, RWF_SYNC, RWF_APPEND, 1 << 30), first = below(256);
  const long offset = any_offset(), length = any_length();
  for (long i = 0; i < length; ++i) bytes[i] = (char)(first + i % 251);
  const struct iovec parts[] = {{bytes, length / 3}, {bytes, 0}, {bytes, length / 2}};
  switch (below(5)) {
    case 0: answer(write(fd, bytes, length), "write(%d, %ld)", fd, length); break;
    case 1: answer(pwrite(fd, bytes, length, offset), "pwrite(%d, %ld, %ld)", fd, length, offset); break;
    case 2: answer(writev(fd, parts, 3), "writev(%d, %ld)", fd, length); break;
    case 3: answer(pwritev(fd, parts, 3, offset), "pwritev(%d, %ld, %ld)", fd, length, offset); break;
    default: answer(pwritev2(fd, parts, 3, offset, flags), "pwritev2(%d, %ld, %ld, %#x)", fd, length, offset, flags);
  }
  note_position(fd);
}

static void read_file(void) {
  const int fd = any_fd();
  const long offset = any_offset(), length = any_length();
  const struct iovec parts[] = {{bytes, length / 3}, {bytes + length / 3, length / 2}};
  long got = 0;
  switch (below(4)) {
    case 0: got = answer(read(fd, any_buffer(), length), "read(%d, %ld)", fd, length); break;
    case 1: got = answer(pread(fd, any_buffer(), length, offset), "pread(%d, %ld, %ld)", fd, length, offset); break;
    case 2: got = answer(readv(fd, parts, 2), "readv(%d, %ld)", fd, length); break;
    default: got = answer(preadv2(fd, parts, 2, offset, 0), "preadv2(%d, %ld, %ld)", fd, length, offset);
  }
  note_bytes(bytes, got);
  note_position(fd);
}

static void seek(void) {
  const int fd = any_fd(), whence = ONE_OF(SEEK_SET, SEEK_SET, SEEK_CUR, SEEK_END);
  const long offset = any_offset();
  if (size_of(fd) >= 0) answer(lseek(fd, offset, whence), "lseek(%d, %ld, %d)", fd, offset, whence);
}

// File systems differ in whether and when the next three steps set the file's time, so these steps set it themselves.
static void resize(void) {
  const int fd = any_fd();
  const long size = any_offset();
  const char* path = any_path();
  if (below(2))
    answer(ftruncate(fd, size), "ftruncate(%d, %ld)", fd, size);
  else if (answer(truncate(path, size), "truncate(%s, %ld)", path, size) == 0)
    utimes(path, NULL);
}

static void allocate(void) {
  const int fd = any_fd(), mode = ONE_OF(0, FALLOC_FL_KEEP_SIZE) | ONE_OF(0, FALLOC_FL_PUNCH_HOLE);
  const long offset = any_offset(), length = any_length();
  if (answer(fallocate(fd, mode, offset, length), "fallocate(%d, %d, %ld, %ld)", fd, mode, offset, length) == 0)
    futimens(fd, NULL);
  note_position(fd);
}

static void use_mapping(void) {
  const int fd = any_fd(), kind = ONE_OF(MAP_SHARED, MAP_SHARED, MAP_PRIVATE);
  const long size = size_of(fd);
  if (size <= 0) return;
  char* mapped = mmap(NULL, size, PROT_READ | PROT_WRITE, kind, fd, 0);
  if (answer(mapped == MAP_FAILED ? -1 : 0, "mmap(%d, %d)", fd, kind) != 0) return;
  note_bytes(mapped, size);
  ++mapped[below((int)size)];
  const int skipped = ONE_OF(0, 0, 100), flags = ONE_OF(MS_SYNC, MS_SYNC, MS_ASYNC, MS_SYNC | MS_ASYNC);
  answer(msync(mapped + skipped, below(size), flags), "msync(%d, %d)", skipped, flags);
  munmap(mapped, size);
  futimens(fd, NULL);
}

static bool is_same_file(int one, int other) {
  struct stat a, b;
  return fstat(one, &a) == 0 && fstat(other, &b) == 0 && a.st_ino == b.st_ino;
}

static void send_file(void) {
  int ends[2];
  if ((below(2) ? pipe2(ends, O_NONBLOCK) : socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends)) != 0) exit(1);
  const int in = any_fd(), other = any_fd(), out = below(2) || is_same_file(in, other) ? ends[1] : other;
  const long length = any_length(), given = any_offset();
  off_t offset = given, *position = below(2) ? &offset : NULL;
  answer(sendfile(out, in, position, length), "sendfile(%d, %d, %ld if %d, %ld)", out, in, given, !!position, length);
  note("offset %ld", offset);
  note_bytes(bytes, read(ends[0], bytes, kMostBytes));
  note_position(in);
  note_position(out);
  answer(pwrite(ends[1], bytes, 1, 0), "pwrite() to a stream");
  answer(pread(ends[0], bytes, 1, 0), "pread() from a stream");
  close(ends[0]);
  close(ends[1]);
}

static void sync_file(void) {
  const int fd = any_fd();
  const long offset = any_offset();
  switch (below(3)) {
    case 0: answer(fsync(fd), "fsync(%d)", fd); break;
    case 1: answer(fdatasync(fd), "fdatasync(%d)", fd); break;
    default: answer(sync_file_range(fd, offset, any_length(), below(9)), "sync_file_range(%d, %ld)", fd, offset);
  }
}

static void lock_file(void) {
  const int fd = any_fd(), kind = ONE_OF(LOCK_SH, LOCK_EX, LOCK_UN);
  struct flock range = {.l_type = ONE_OF(F_RDLCK, F_WRLCK, F_UNLCK), .l_start = any_offset(), .l_len = any_length()};
  if (below(2))
    answer(flock(fd, kind | LOCK_NB), "flock(%d, %d)", fd, kind);
  else
    answer(fcntl(fd, F_OFD_SETLK, &range), "F_OFD_SETLK(%d, %d)", fd, range.l_type);
}

// --- Attributes

static void set_mode(void) {
  const int fd = any_fd(), mode = ONE_OF(0777, 0755, 0700, 0644, 0555, 0300, 0);
  const char* path = any_path();
  answer(below(2) ? fchmod(fd, mode) : chmod(path, mode), "chmod(%d or %s, %#o)", fd, path, mode);
}

static void set_times(void) {
  const int fd = any_fd(), flags = ONE_OF(0, AT_SYMLINK_NOFOLLOW);
  const char* path = any_path();
  const long seconds = below(kLongAgo) - kLongAgo / 4, part = ONE_OF(0, 5, 999999, -1, UTIME_NOW, UTIME_OMIT);
  const struct timespec times[] = {{0, ONE_OF(0, UTIME_OMIT)}, {seconds, part}};
  switch (below(4)) {
    case 0: answer(futimens(fd, times), "futimens(%d, %ld)", fd, part); break;
    case 1: answer(utimensat(kHome, path, times, flags), "utimensat(%s, %ld, %#x)", path, part, flags); break;
    case 2: answer(syscall(SYS_utimes, path, times), "utimes(%s, %ld)", path, part); break;
    default: answer(syscall(SYS_utime, path, (long[]){0, seconds}), "utime(%s)", path);
  }
}

static void show_status(void) {
  const int fd = any_fd(), flags = ONE_OF(0, AT_SYMLINK_NOFOLLOW);
  const char* path = any_path();
  struct stat status;
  if (below(2) ? answer(fstat(fd, &status), "fstat(%d)", fd)
               : answer(fstatat(AT_FDCWD, path, &status, flags), "fstatat(%s, %#x)", path, flags))
    return;
  note("mode %#o, owner %d:%d", status.st_mode, status.st_uid, status.st_gid);
  if (!S_ISDIR(status.st_mode)) note("%ld links, %ld bytes", (long)status.st_nlink, status.st_size);
  if (status.st_mtime < kLongAgo && status.st_nlink > 0)
    note("modified %ld %ld", status.st_mtime, status.st_mtim.tv_nsec);
}

const struct Step kSteps[] = {{10, show_status},
                              {10, open_file},
                              {1, close_file},
                              {2, make_directory},
                              {3, remove_name},
                              {4, rename_file},
                              {3, make_link},
                              {3, make_symbolic_link},
                              {10, write_file},
                              {8, read_file},
                              {2, seek},
                              {3, resize},
                              {3, allocate},
                              {2, use_mapping},
                              {4, send_file},
                              {2, sync_file},
                              {2, lock_file},
                              {2, set_mode},
                              {6, set_times},
                              {1, bind_socket},
                              {0}};
