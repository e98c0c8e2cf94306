// Finds the files that the paths in a guest's calls name; see also open_in_guest() in call.h.
//
// Only the guest can follow links such as /proc/self/fd/3, so these functions may execute calls. Their callers then
// cannot return kNative.
#pragma once

#include "sim/guest/kernel/call.h"

namespace mneme::sim::guest {

// A path among the arguments of a call.
struct PathArgument {
  uint64_t address;
  int directory = AT_FDCWD;
};
// For calls such as unlinkat(): arguments `at` and `at` + 1.
inline PathArgument path_at(const Call& call, size_t at) { return {call[at + 1], call.as_int(at)}; }

// Opens with O_PATH. The result is empty if there is no such file. `flags` may have AT_SYMLINK_NOFOLLOW and
// AT_EMPTY_PATH.
HostFd locate(Call& call, PathArgument path, int flags = 0);
// True if the absolute path names nothing, and has no symbolic link. Executes no call.
bool is_plainly_missing(Call& call, const std::string& path);

// A name in a directory. The name need not exist.
struct DirectoryEntry {
  DirectoryEntry(Call& call, PathArgument path) : DirectoryEntry(call, path.directory, call.text(path.address)) {}
  DirectoryEntry(Call& call, int directory, std::string text);
  // Returns the current status, without following a symbolic link. All zeros if there is no such name.
  struct stat status() const;
  struct stat adopt(Mirror& mirror) const;  // Calls Mirror::adopt() for the file, and then returns status().

  HostFd parent;  // Empty if the directory was not found.
  std::string name;
  std::optional<std::string> on_disk;  // The path on the simulated disk; unset if the entry is elsewhere.
};

}  // namespace mneme::sim::guest
