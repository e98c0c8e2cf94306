#include "cmd/store/deploy/btrfs.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <linux/fs.h>
#include <linux/magic.h>
#include <sys/ioctl.h>
#include <sys/statfs.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>
#include <system_error>

#include "cmd/common/messages.h"

namespace mneme::cmd {

namespace {

bool is_on_btrfs(int descriptor) {
  struct statfs status{};
  return ::fstatfs(descriptor, &status) == 0 && status.f_type == BTRFS_SUPER_MAGIC;
}

// Returns 0 or errno.
int set_no_copy_on_write(int descriptor) {
  int attributes = 0;
  if (::ioctl(descriptor, FS_IOC_GETFLAGS, &attributes) != 0) return errno;
  if ((attributes & FS_NOCOW_FL) != 0) return 0;
  // btrfs refuses NOCOW together with either compression attribute, which the directory may have inherited. It also
  // refuses to clear those and set NOCOW in one call.
  attributes &= ~(FS_COMPR_FL | FS_NOCOMP_FL);
  if (::ioctl(descriptor, FS_IOC_SETFLAGS, &attributes) != 0) return errno;
  attributes |= FS_NOCOW_FL;
  return ::ioctl(descriptor, FS_IOC_SETFLAGS, &attributes) == 0 ? 0 : errno;
}

}  // namespace

void avoid_copy_on_write(const std::string& path) {
  const int directory = ::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (directory < 0) return;
  std::error_code unreadable;
  const bool is_needed = is_on_btrfs(directory) && std::filesystem::is_empty(path, unreadable);
  const int error = is_needed ? set_no_copy_on_write(directory) : 0;
  ::close(directory);
  if (error != 0)
    warn(fmt::format(
        "cannot turn off copy-on-write for {}: {}; on btrfs, a full disk may then end the node. Give --data a "
        "directory that belongs to the node's user",
        path, std::generic_category().message(error)));
}

}  // namespace mneme::cmd
