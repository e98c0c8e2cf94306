#include "cmd/store/private_directory.h"

#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>
#include <vector>

#include "cmd/common/messages.h"
#include "core/node/verify.h"

namespace mneme::cmd {

namespace {

namespace fs = std::filesystem;

constexpr mode_t kOfOtherUsers = S_IRWXG | S_IRWXO;

std::vector<fs::path> entries_of(const fs::path& directory) {
  std::vector<fs::path> entries;
  std::error_code error;
  for (fs::directory_iterator at(directory, error), end; !error && at != end; at.increment(error))
    entries.push_back(at->path());
  return entries;
}

// Returns whether other users have no access afterwards. Some file systems accept a mode and ignore it.
bool close_to_others(const fs::path& path) {
  struct stat status{};
  if (::stat(path.c_str(), &status) != 0 || (status.st_mode & kOfOtherUsers) == 0) return true;
  if (status.st_uid != ::geteuid() || ::chmod(path.c_str(), status.st_mode & ALLPERMS & ~kOfOtherUsers) != 0)
    return false;
  return ::stat(path.c_str(), &status) == 0 && (status.st_mode & kOfOtherUsers) == 0;
}

// For a file, or a directory of files. Returns whether no other user can reach one of them. The directory may be a link
// or a mount point, as for a log on a disk of its own.
bool close_with_files(const fs::path& path) {
  std::error_code error;
  bool are_files_closed = fs::is_directory(path, error);
  for (const fs::path& file : entries_of(path))
    if (fs::is_regular_file(fs::symlink_status(file, error))) are_files_closed &= close_to_others(file);
  return close_to_others(path) || are_files_closed;
}

}  // namespace

void make_data_private(const std::string& path) {
  bool is_shared = false;
  fs::path still_open;
  for (const fs::path& entry : entries_of(path)) {
    const std::string name = entry.filename();
    if (name == "lost+found") continue;
    if (name != "LOCK" && !node::is_name_in_data_directory(name))
      is_shared = true;
    else if (!close_with_files(entry))
      still_open = entry;
  }
  const bool is_closed = !is_shared && close_to_others(path);
  if (!is_closed && !still_open.empty())
    warn(fmt::format("other users of this machine can read {}, and its mode cannot be changed; run: chmod -R go= {}",
                     still_open.string(), path));
}

}  // namespace mneme::cmd
