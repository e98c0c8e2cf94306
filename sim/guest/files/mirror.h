// Keeps a guest's directory /data and the simulated disk of its machine alike.
//
// Guests work on real files in a tmpfs, so that paths, rights, mmap and locks need no simulation. Each change is also
// made on the simulated disk, which answers reads and supplies latency, errors, times, and what a power loss leaves
// (sim/world/disk_state.h). At each start of the machine, the real files are written anew from that disk. So a mapping
// shows damage of the disk only after a restart, as if its pages were never evicted.
//
// A call makes both halves of a change without suspending, so no other thread sees only one. The latency follows:
//
//   if (call.execute() == 0) mirror.removed(path, status);
//   mirror.take_time("remove", path);
//
// Paths are those of env::Disk, and lead through no symbolic link. Results are those of system calls: -errno after an
// error. Only take_time() and the syncs suspend.
#pragma once

#include <map>
#include <optional>
#include <set>

#include "sim/guest/files/unseen_changes.h"

namespace mneme::sim::guest {

class Mirror {
 public:
  // A regular file, directory, symbolic link or socket of the simulated disk.
  struct File {
    std::shared_ptr<Inode> inode;
    std::string path;  // exact for a directory; otherwise its newest name, for the trace
  };

  // Writes the real files. `root`: the guest's root directory.
  Mirror(Env& env, Machine& machine, const HostFd& root);
  ~Mirror();

  bool has(const struct stat& status) const { return status.st_dev == device_; }
  // Nothing: the file is not in /data, or has lost its last name.
  std::optional<File> find(const struct stat& status) const;
  // The path of a name in this directory. Nothing: the directory is not in /data.
  std::optional<std::string> path_in(const HostFd& directory, const std::string& name) const;
  // Of a file in /data, /tmp or /dev/shm; null for others. Valid until the next change.
  FileAttributes* attributes_of(const struct stat& status);
  UnseenChanges& unseen() { return unseen_; }

  // Call when the guest has changed real names. If the disk is full, added() removes the new name again and fails.
  int64_t added(const std::string& path, const struct stat& status);
  void added_unnamed(const struct stat& status);
  // `status` and `replaced` are from before the call.
  void removed(const std::string& path, const struct stat& status);
  void renamed(const std::string& from, const std::string& to, const struct stat& replaced, bool exchanges);
  void set_attributes(const struct stat& status, const FileAttributes& attributes);

  // These use both the simulated and the real file.
  int64_t read(const File& file, const HostFd& real, uint64_t offset, std::span<uint8_t> into);
  int64_t write(const File& file, const HostFd& real, uint64_t offset, std::string_view bytes);
  // resize_real() is called if the disk has room, and returns 0 or an error.
  int64_t resize(const File& file, const HostFd& real, uint64_t size, const std::function<int64_t()>& resize_real);
  // Call when the real bytes have become zeros.
  void zeroed(const File& file, FileRange range);

  void start_writeback(const File& file, FileRange range);
  int64_t sync(const File& file, FileRange range, bool with_attributes);
  int64_t sync_all();
  // `what`: see RunTrace::Step.
  void take_time(std::string_view what, const std::string& path, MachineDisk::Kind kind = MachineDisk::Kind::kMeta,
                 uint64_t bytes = 0);

 private:
  FileSystem& file_system();
  void forget(const struct stat& status);

  Machine& machine_;
  const HostFd data_;
  const dev_t device_;
  std::set<dev_t> writable_devices_;
  std::map<ino_t, File> files_;  // a tmpfs numbers its files in the order of their creation
  std::map<std::pair<dev_t, ino_t>, FileAttributes> others_;  // of files that find() lacks; never iterated
  UnseenChanges unseen_;
};

}  // namespace mneme::sim::guest
