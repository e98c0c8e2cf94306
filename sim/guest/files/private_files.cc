#include "sim/guest/files/private_files.h"

#include <linux/openat2.h>
#include <sys/sendfile.h>
#include <sys/syscall.h>

#include <algorithm>
#include <filesystem>

#include "sim/guest/sandbox/host_view.h"

namespace mneme::sim::guest {

namespace {

// For a file that the guest has not changed. An overlay's copy has the modification time of its original.
void hide_real_times(struct stat& status) {
  if (S_ISDIR(status.st_mode)) status.st_mtim = {kEpochMs / 1000, 0};
  if (S_ISDIR(status.st_mode) || !(status.st_ino & kOfLowerLayer)) status.st_ctim = status.st_mtim;
  status.st_atim = status.st_mtim;
}

int64_t ns_of_real_time(timespec time) {
  return std::clamp<int64_t>(time.tv_sec, INT32_MIN, UINT32_MAX) * 1'000'000'000 + time.tv_nsec;
}

// Copies a file up in place of the overlay, which cannot do so if the guest's namespace does not know the owner or
// group.
void replace_by_own_copy(const HostFd& root, const HostFd& file, const struct stat& status) {
  constexpr const char* kTemporary = ".mneme-copy";
  const std::filesystem::path path = read_link(file.link());
  const open_how how{.flags = O_PATH, .resolve = RESOLVE_IN_ROOT | RESOLVE_NO_SYMLINKS};
  const HostFd folder(::syscall(SYS_openat2, root.get(), path.parent_path().c_str(), &how, sizeof how));
  const HostFd from(::open(file.link().c_str(), O_RDONLY));
  const HostFd to(from ? ::openat(folder.get(), kTemporary, O_WRONLY | O_CREAT | O_EXCL, 0600) : -1);
  if (!to) return;
  while (::sendfile(to.get(), from.get(), nullptr, INT32_MAX) > 0) {
  }
  const timespec times[] = {status.st_mtim, status.st_mtim};
  ::fchmod(to.get(), (status.st_mode & ACCESSPERMS) | S_IRUSR | S_IWUSR);
  ::futimens(to.get(), times);
  if (to.status().st_size == status.st_size &&
      ::renameat(folder.get(), kTemporary, folder.get(), path.filename().c_str()) == 0)
    ::dup2(HostFd(::open(to.link().c_str(), O_PATH)).get(), file.get());
  else
    ::unlinkat(folder.get(), kTemporary, 0);
}

}  // namespace

PrivateFiles::Key PrivateFiles::key_of(dev_t device, ino_t real) const {
  const auto found = originals_.find({device, real});
  return found == originals_.end() ? Key{device, real} : found->second;
}

void PrivateFiles::linked(const struct stat& original, const struct stat& link) {
  originals_[{link.st_dev, link.st_ino}] = key_of(original.st_dev, original.st_ino);
}

FileAttributes* PrivateFiles::find(const struct stat& status) {
  const auto found = changed_.find(key_of(status.st_dev, status.st_ino));
  return found == changed_.end() ? nullptr : &found->second;
}

FileAttributes& PrivateFiles::keep(const struct stat& status) {
  if (FileAttributes* known = find(status)) return *known;
  struct stat shown = status;
  hide_real_times(shown);
  return changed_[key_of(status.st_dev, status.st_ino)] = {status.st_mode, ns_of_real_time(shown.st_atim),
                                                           ns_of_real_time(shown.st_mtim),
                                                           ns_of_real_time(shown.st_ctim)};
}

void PrivateFiles::will_change(const HostFd& file) {
  static const auto kMaxCopied = static_cast<size_t>(::sysconf(_SC_OPEN_MAX)) / 2;  // leaves descriptors for sockets
  struct stat status = file.status();
  if (!has(status) || find(status)) return;
  if (S_ISREG(status.st_mode) && status.st_nlink > 0 && has_unknown_owner(status) &&
      ::access(file.link().c_str(), W_OK) == 0) {
    replace_by_own_copy(root_, file, status);
    status = file.status();
  }
  keep(status);
  if (!S_ISDIR(status.st_mode) && copied_.size() < kMaxCopied)
    copied_.emplace_back(::open(file.link().c_str(), O_PATH));
}

// New numbers start at 2^52, because JavaScript has exact integers only up to 2^53.
ino_t PrivateFiles::shown_number(dev_t device, ino_t real) {
  constexpr ino_t kFirstNewNumber = ino_t{1} << 52;
  const Key key = key_of(device, real);
  if (key.second & kOfLowerLayer) return key.second & ~kOfLowerLayer;
  return new_numbers_.try_emplace(key, kFirstNewNumber + new_numbers_.size()).first->second;
}

void PrivateFiles::show(struct stat& status) {
  constexpr dev_t kFirstDevice = 0xf100;
  hide_real_times(status);
  status.st_ino = shown_number(status.st_dev, status.st_ino);
  status.st_dev = shown_devices_.try_emplace(status.st_dev, kFirstDevice + shown_devices_.size()).first->second;
  if (!S_ISDIR(status.st_mode)) return;
  status.st_size = FileContent::kPage;
  status.st_blocks = FileContent::kPage / S_BLKSIZE;
}

}  // namespace mneme::sim::guest
