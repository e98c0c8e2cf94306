// System calls about extended attributes. The simulator keeps those named "user.*", up to the one block that ext4 has
// for them.
#include <linux/limits.h>
#include <sys/xattr.h>

#include "sim/guest/calls/files/calls.h"
#include "sim/guest/calls/files/paths.h"

namespace mneme::sim::guest {

namespace {

constexpr std::string_view kOfUsers = "user.";
using Extended = std::map<std::string, std::string>;

// The calls come in threes: by path, by the path of a link itself, and by descriptor.
HostFd file_of(Call& c) {
  const long variant = (c.number - SYS_setxattr) % 3;
  return variant == 2 ? c.fd(c.as_int(0)) : locate(c, {c[0]}, variant == 1 ? AT_SYMLINK_NOFOLLOW : 0);
}

bool fits_into_block(const Extended& extended) {
  constexpr size_t kHeaderBytes = 36, kEntryBytes = 16;
  const auto padded = [](size_t bytes) { return (bytes + 3) / 4 * 4; };
  size_t bytes = kHeaderBytes;
  for (const auto& [name, value] : extended)
    bytes += kEntryBytes + padded(name.size() - kOfUsers.size()) + padded(value.size());
  return bytes <= FileContent::kPage;
}

// A size of 0 asks for the size.
int64_t put_bytes(Call& c, uint64_t address, uint64_t size, const std::string& bytes) {
  if (size > 0 && size < bytes.size()) return -ERANGE;
  if (size > 0) c.write(address, bytes.data(), bytes.size());
  return std::ssize(bytes);
}

int64_t get_extended(Call& c) {
  const std::string name = c.text(c[1]);
  if (!name.starts_with(kOfUsers)) return kNative;
  const FileAttributes* attributes = c.kernel.mirror.attributes_of(file_of(c).status());
  if (!attributes) return c.execute();
  const auto found = attributes->extended.find(name);
  return found == attributes->extended.end() ? -ENODATA : put_bytes(c, c[2], c[3], found->second);
}

int64_t list_extended(Call& c) {
  const FileAttributes* attributes = c.kernel.mirror.attributes_of(file_of(c).status());
  if (!attributes) return c.execute();
  std::string names;
  for (const auto& [name, value] : attributes->extended) names += name + '\0';
  return put_bytes(c, c[1], c[2], names);
}

int64_t set_value(Call& c, Extended& extended, const std::string& name) {
  if (c[3] > XATTR_SIZE_MAX) return -E2BIG;
  if (c.as_int(4) & ~(XATTR_CREATE | XATTR_REPLACE)) return -EINVAL;
  if (c.as_int(4) & (extended.contains(name) ? XATTR_CREATE : XATTR_REPLACE))
    return extended.contains(name) ? -EEXIST : -ENODATA;
  std::string& value = extended[name] = std::string(c[3], '\0');
  c.read(c[2], value.data(), value.size());
  return c.bad_address() ? -EFAULT : fits_into_block(extended) ? 0 : -ENOSPC;
}

template <bool kRemoves>
int64_t change_extended(Call& c) {
  Mirror& mirror = c.kernel.mirror;
  const std::string name = c.text(c[1]);
  if (name.empty() || name.size() > XATTR_NAME_MAX) return -ERANGE;
  if (!name.starts_with(kOfUsers)) return -EOPNOTSUPP;
  const HostFd file = file_of(c);
  mirror.adopt(file);
  const struct stat status = file.status();
  if (!mirror.attributes_of(status)) return file ? -EROFS : c.execute();
  if (!S_ISREG(status.st_mode) && !S_ISDIR(status.st_mode)) return -EPERM;
  if (!(status.st_mode & S_IWUSR) && !c.kernel.command.container) return -EACCES;
  FileAttributes after = *mirror.attributes_of(status);
  if (const int64_t error =
          kRemoves ? (after.extended.erase(name) > 0 ? 0 : -ENODATA) : set_value(c, after.extended, name))
    return error;
  after.changed = c.kernel.wall_time().count();
  mirror.set_attributes(status, after);
  return 0;
}

constexpr CallKind kExtendedCalls[] = {
    {SYS_setxattr, change_extended<false>},    {SYS_lsetxattr, change_extended<false>},
    {SYS_fsetxattr, change_extended<false>},   {SYS_getxattr, get_extended, false},
    {SYS_lgetxattr, get_extended, false},      {SYS_fgetxattr, get_extended, false},
    {SYS_listxattr, list_extended, false},     {SYS_llistxattr, list_extended, false},
    {SYS_flistxattr, list_extended, false},    {SYS_removexattr, change_extended<true>},
    {SYS_lremovexattr, change_extended<true>}, {SYS_fremovexattr, change_extended<true>},
};

}  // namespace

std::span<const CallKind> extended_attribute_calls() { return kExtendedCalls; }

}  // namespace mneme::sim::guest
