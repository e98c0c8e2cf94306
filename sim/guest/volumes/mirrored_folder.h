// A real file system, and the folder of a simulated disk that has the same files (mirror.h).
#pragma once

#include <map>
#include <optional>

#include "sim/guest/volumes/unseen_changes.h"

namespace mneme::sim::guest {

// A regular file, directory, symbolic link, named pipe or socket of a simulated disk.
struct MirroredFile {
  std::shared_ptr<Inode> inode;
  std::string path;  // exact for a directory; otherwise its newest name, for the trace
};

struct MirroredFolder {
  // `clock`: see UnseenChanges.
  MirroredFolder(DiskState& its_disk, std::string its_path, HostFd its_real, env::Clock* clock)
      : disk(its_disk),
        path(std::move(its_path)),
        real(std::move(its_real)),
        device(real.status().st_dev),
        unseen(clock, disk.file_system()) {}

  bool contains(const std::string& on_disk) const { return path.empty() || (on_disk + '/').starts_with(path + '/'); }
  // Converts the disk's path of a file below this folder to a path relative to `real`.
  const char* relative(const std::string& on_disk) const { return &on_disk[path.empty() ? 0 : path.size() + 1]; }

  DiskState& disk;
  const std::string path;  // The folder's path on `disk`; empty for the root.
  const HostFd real;
  const dev_t device;
  std::map<ino_t, MirroredFile> files;  // Keyed by real inode number, which for an image's files depends on the host.
  UnseenChanges unseen;
};

// Writes the folder's files as real files, and fills MirroredFolder::files. No guest runs meanwhile. Existing real
// files stay if the disk has never adopted them; files from an earlier call get their new content. If `has_var`, the
// paths that begin with "../" belong to the disk's root, too.
void restore(MirroredFolder& folder, bool has_var = false);

// Adds a real file, or a directory without its files, as DiskTree::adopt() does.
std::shared_ptr<Inode> adopt_real(FileSystem& file_system, const DiskTree::Place& place, const HostFd& real);

// Syncs everything below this path at once.
void make_durable(DiskState& disk, const std::string& folder);

}  // namespace mneme::sim::guest
