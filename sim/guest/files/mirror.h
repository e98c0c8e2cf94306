// Keeps a guest's files and the simulated disk of its machine alike. The disk has /data, and /var as the path "../var".
// That of a container has its root.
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
// The files that the sandbox supplies, such as those of an image, reach the disk only when they are about to change.
//
// Paths are those of env::Disk, and lead through no symbolic link. Results are those of system calls: -errno after an
// error. Only take_time() and the syncs suspend, and a change before which a crash strikes (sim/faults/cues.h).
#pragma once

#include <map>
#include <optional>
#include <set>

#include "sim/guest/files/unseen_changes.h"
#include "sim/guest/sandbox.h"

namespace mneme::sim::guest {

class Mirror {
 public:
  // A regular file, directory, symbolic link, named pipe or socket of the simulated disk.
  struct File {
    std::shared_ptr<Inode> inode;
    std::string path;  // exact for a directory; otherwise its newest name, for the trace
  };

  // Writes the real files.
  Mirror(Env& env, Machine& machine, const Command& command, const Sandbox& sandbox);
  ~Mirror();

  bool has(const struct stat& status) const { return status.st_dev == device_; }
  // Nothing: the file is not on the disk yet, or has lost its last name.
  std::optional<File> find(const struct stat& status) const;
  // Call before the guest changes a real file or its name. The file may get another number.
  void adopt(const HostFd& file);
  // The path of a name in this directory, which it adopts. Nothing: the directory is not on the disk.
  std::optional<std::string> path_in(const HostFd& directory, const std::string& name);
  // Null for files of the host and of an image. Valid until the next change.
  FileAttributes* attributes_of(const struct stat& status);
  UnseenChanges& unseen() { return unseen_; }

  // Call when the guest has changed real names. If the disk is full, added() removes the new name again and fails.
  int64_t added(const std::string& path, const struct stat& status);
  // Call before added() for a hard link, which an overlay may give another number than its original.
  void linked(const struct stat& original, const struct stat& link);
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
  void adopt_name(const std::string& path);
  void forget(const struct stat& status);
  void will_change(std::string_view what, const std::string& path);

  Machine& machine_;
  const Command& command_;
  const HostFd data_;
  const dev_t device_;
  std::set<dev_t> writable_devices_;
  std::map<ino_t, File> files_;  // the numbers of an image's files depend on the host
  std::vector<HostFd> adopted_;  // an overlay keeps the number of a copied file only while that is in use
  std::map<std::pair<dev_t, ino_t>, FileAttributes> others_;  // of files that find() lacks; never iterated
  UnseenChanges unseen_;
};

}  // namespace mneme::sim::guest
