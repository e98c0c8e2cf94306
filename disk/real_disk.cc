#include "disk/real_disk.h"

#include <dirent.h>
#include <fcntl.h>
#include <fmt/format.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>

#include "core/base/check.h"
#include "disk/real_file.h"
#include "disk/system_error.h"

namespace mneme::disk {

namespace {

constexpr const char* kLockName = "LOCK";
constexpr mode_t kFileMode = 0600;
constexpr mode_t kDirectoryMode = 0700;
constexpr mode_t kParentMode = 0755;  // other programs may get directories beside the root

// Owns a file descriptor and closes it when destroyed.
class Descriptor {
 public:
  explicit Descriptor(int value = -1) : value_(value) {}
  Descriptor(Descriptor&& other) noexcept : value_(other.release()) {}
  Descriptor& operator=(Descriptor&&) = delete;
  ~Descriptor() {
    if (value_ >= 0) ::close(value_);
  }
  int get() const { return value_; }
  int release() { return std::exchange(value_, -1); }

 private:
  int value_;
};

// An flock() on the file LOCK of the directory, which contains the owner's process id for error messages. The kernel
// releases the lock when the process ends. Unlike a POSIX lock, flock() also excludes a second owner in the same
// process.
class RealDirectoryLock final : public env::DirectoryLock {
 public:
  explicit RealDirectoryLock(Descriptor descriptor) : descriptor_(std::move(descriptor)) {}

 private:
  Descriptor descriptor_;
};

class RealDisk final : public env::Disk {
 public:
  RealDisk(std::string root, Descriptor descriptor, std::unique_ptr<Engine> engine)
      : root_(std::move(root)), descriptor_(std::move(descriptor)), engine_(std::move(engine)) {}

  Result<std::unique_ptr<env::File>> open(const std::string& path, env::OpenMode mode) override {
    TRY(env::check_path(path, false));
    int flags = O_CLOEXEC | O_NONBLOCK;  // if the path is a pipe, open() must not block
    flags |= mode == env::OpenMode::kRead ? O_RDONLY : O_RDWR;
    if (mode == env::OpenMode::kCreate) flags |= O_CREAT | O_EXCL;
    int descriptor =
        TRY(call("open", path, [&] { return ::openat(descriptor_.get(), path.c_str(), flags, kFileMode); }));
    auto file = std::make_unique<RealFile>(*engine_, descriptor, name(path), mode != env::OpenMode::kRead,
                                           mode == env::OpenMode::kCreate);
    struct stat status;
    if (::fstat(descriptor, &status) != 0) return system_error("stat", name(path), errno);
    if (!S_ISREG(status.st_mode))
      return fail(ErrorCode::kInvalid, fmt::format("open {}: it is not a file", name(path)));
    ::fcntl(descriptor, F_SETFL, 0);  // with O_NONBLOCK, io_uring would return EAGAIN
    return file;
  }

  // Does not need the engine, because local file systems keep the numbers in memory.
  uint64_t free_bytes() override {
    struct statvfs status;
    if (::fstatvfs(descriptor_.get(), &status) != 0 || status.f_blocks == 0) return UINT64_MAX;
    return uint64_t{status.f_bavail} * status.f_frsize;
  }

  Result<std::vector<std::string>> list(const std::string& directory) override {
    TRY(env::check_path(directory, true));
    Descriptor opened(TRY(open_directory(directory)));
    std::vector<std::string> names;
    TRY(call("list", directory, [&] { return read_names(opened.release(), names); }));
    std::ranges::sort(names);
    return names;
  }

  Result<void> make_dir(const std::string& path) override {
    TRY(env::check_path(path, false));
    auto made =
        call("make directory", path, [&] { return ::mkdirat(descriptor_.get(), path.c_str(), kDirectoryMode); });
    if (made) return {};
    struct stat status;
    if (made.error().code == ErrorCode::kExists && ::fstatat(descriptor_.get(), path.c_str(), &status, 0) == 0 &&
        S_ISDIR(status.st_mode))
      return {};
    return std::unexpected(made.error());
  }

  Result<void> rename(const std::string& from, const std::string& to) override {
    TRY(env::check_path(from, false));
    TRY(env::check_path(to, false));
    const std::string both = fmt::format("{} to {}", from, to);
    TRY(call("rename", both, [&] {
      // env::Disk lets only a file replace a file. renameat() would also let a directory replace an empty one.
      struct stat old;
      struct stat there;
      if (from != to && ::fstatat(descriptor_.get(), from.c_str(), &old, AT_SYMLINK_NOFOLLOW) == 0 &&
          ::fstatat(descriptor_.get(), to.c_str(), &there, AT_SYMLINK_NOFOLLOW) == 0 &&
          (S_ISDIR(old.st_mode) || S_ISDIR(there.st_mode))) {
        errno = EEXIST;
        return -1;
      }
      return ::renameat(descriptor_.get(), from.c_str(), descriptor_.get(), to.c_str());
    }));
    return {};
  }

  Result<void> remove(const std::string& path) override {
    TRY(env::check_path(path, false));
    TRY(call("remove", path, [&] {
      const int result = ::unlinkat(descriptor_.get(), path.c_str(), 0);
      return result != 0 && errno == EISDIR ? remove_directory(path) : result;
    }));
    return {};
  }

  Result<void> sync_dir(const std::string& directory) override {
    TRY(env::check_path(directory, true));
    Descriptor opened(TRY(open_directory(directory)));
    TRY(call("sync directory", directory, [&] { return ::fsync(opened.get()); }));
    return {};
  }

  Result<std::unique_ptr<env::DirectoryLock>> lock(const std::string& directory) override {
    TRY(env::check_path(directory, true));
    Descriptor parent(TRY(open_directory(directory)));
    Descriptor file(TRY(call("open lock of", directory, [&] {
      return ::openat(parent.get(), kLockName, O_RDWR | O_CREAT | O_CLOEXEC, kFileMode);
    })));
    int busy = 0;
    TRY(call("lock", directory, [&] {
      int result = ::flock(file.get(), LOCK_EX | LOCK_NB);
      if (result == 0 || errno != EWOULDBLOCK) return result;
      busy = 1;
      return 0;
    }));
    char text[24] = "";
    if (busy) {
      ssize_t got = ::pread(file.get(), text, sizeof text - 1, 0);
      const std::string_view owner(text, got > 0 ? static_cast<size_t>(got) : 0);
      const bool known = !owner.empty() && owner.find_first_not_of("0123456789\n") == std::string_view::npos;
      return fail(ErrorCode::kBusy, fmt::format("the directory {} is in use by process {}", name(directory),
                                                known ? owner.substr(0, owner.find('\n')) : "?"));
    }
    const std::string own = fmt::format("{}\n", ::getpid());
    TRY(call("write lock of", directory, [&] {
      if (::ftruncate(file.get(), 0) != 0) return -1;
      return ::pwrite(file.get(), own.data(), own.size(), 0) < 0 ? -1 : 0;
    }));
    return std::make_unique<RealDirectoryLock>(std::move(file));
  }

 private:
  std::string name(std::string_view path) const { return path.empty() ? root_ : fmt::format("{}/{}", root_, path); }

  // Runs `fn`, a system call that returns -1 and sets errno on failure. Repeats it after EINTR. Suspends.
  template <class F>
  Result<int> call(const char* operation, std::string_view path, F&& fn) {
    int result = -1;
    int error = 0;
    engine_->call([&] {
      do {
        result = fn();
        error = result < 0 ? errno : 0;
      } while (error == EINTR);
    });
    if (error != 0) return system_error(operation, name(path), error);
    return result;
  }

  Result<int> open_directory(const std::string& directory) {
    return call("open directory", directory, [&] {
      return ::openat(descriptor_.get(), directory.empty() ? "." : directory.c_str(),
                      O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    });
  }

  // Removes a directory that is empty except for the file LOCK. EBUSY if the lock is held.
  int remove_directory(const std::string& path) const {
    const int result = ::unlinkat(descriptor_.get(), path.c_str(), AT_REMOVEDIR);
    if (result == 0 || (errno != ENOTEMPTY && errno != EEXIST)) return result;
    const int directory = ::openat(descriptor_.get(), path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    std::vector<std::string> names;
    if (directory < 0 || read_names(directory, names) != 0) return -1;
    const std::string lock_path = path + '/' + kLockName;
    Descriptor lock(::openat(descriptor_.get(), lock_path.c_str(), O_RDWR | O_CLOEXEC));
    if (!names.empty() || lock.get() < 0) {
      errno = ENOTEMPTY;
      return -1;
    }
    if (::flock(lock.get(), LOCK_EX | LOCK_NB) != 0) {
      if (errno == EWOULDBLOCK) errno = EBUSY;
      return -1;
    }
    if (::unlinkat(descriptor_.get(), lock_path.c_str(), 0) != 0) return -1;
    return ::unlinkat(descriptor_.get(), path.c_str(), AT_REMOVEDIR);
  }

  // Appends the names in a directory, except LOCK and SERVER-ID. Takes ownership of the descriptor.
  static int read_names(int descriptor, std::vector<std::string>& names) {
    DIR* stream = ::fdopendir(descriptor);
    if (!stream) {
      const int error = errno;
      ::close(descriptor);
      errno = error;
      return -1;
    }
    errno = 0;
    while (const dirent* entry = ::readdir(stream)) {
      const std::string_view found = entry->d_name;
      if (found != "." && found != ".." && found != kLockName && found != kServerIdName) names.emplace_back(found);
    }
    const int error = errno;
    ::closedir(stream);
    errno = error;
    return error == 0 ? 0 : -1;
  }

  const std::string root_;
  const Descriptor descriptor_;
  const std::unique_ptr<Engine> engine_;
};

Result<void> sync_directory_at(const std::string& path) {
  const Descriptor directory(::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (directory.get() < 0 || ::fsync(directory.get()) != 0) return system_error("sync directory", path, errno);
  return {};
}

// Creates the directory and its missing parents, durably.
Result<void> make_directories(const std::string& path) {
  std::string parent = path.starts_with('/') ? "/" : ".";
  for (size_t end = 0; end != std::string::npos;) {
    end = path.find('/', end + 1);
    const std::string directory = path.substr(0, end);
    const bool is_last = path.find_first_not_of('/', end) == std::string::npos;
    if (::mkdir(directory.c_str(), is_last ? kDirectoryMode : kParentMode) == 0) {
      TRY(sync_directory_at(parent));
    } else if (errno == ENOTDIR) {
      return fail(ErrorCode::kInvalid, fmt::format("{} is not a directory", parent));
    } else if (errno != EEXIST) {
      return system_error("make directory", directory, errno);
    } else {
      // An earlier process may have been killed before its sync. The parent may also be read-only or another user's.
      (void)sync_directory_at(parent);
    }
    parent = directory;
  }
  return {};
}

Result<Descriptor> open_root(const Options& options) {
  if (options.make_root) TRY(make_directories(options.root));
  Descriptor root(::open(options.root.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (root.get() < 0 && errno == ENOTDIR)
    return fail(ErrorCode::kInvalid, fmt::format("{} is not a directory", options.root));
  if (root.get() < 0) return system_error("open directory", options.root, errno);
  return root;
}

Result<std::unique_ptr<Engine>> make_engine(fiber::Scheduler& scheduler, env::Completions& completions, Way way) {
  switch (way) {
    case Way::kBlocking: return make_blocking_engine(scheduler);
    case Way::kThread: return make_thread_engine(scheduler, completions);
    case Way::kUring: return make_uring_engine(scheduler, completions);
    case Way::kAdaptive: break;
  }
  return make_adaptive_engine(scheduler, completions);
}

}  // namespace

Result<std::unique_ptr<env::Disk>> open_disk(fiber::Scheduler& scheduler, env::Completions& completions,
                                             Options options) {
  Descriptor root = TRY(open_root(options));
  auto engine = TRY(make_engine(scheduler, completions, options.way));
  return std::make_unique<RealDisk>(std::move(options.root), std::move(root), std::move(engine));
}

}  // namespace mneme::disk
