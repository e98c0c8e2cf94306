// Keeps a guest's files and the simulated disk of its machine alike. The disk holds /data, and /var under the path
// "../var". A container's disk holds its root. Each shared volume is a further part, which may lie on another disk.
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
// Paths are those of env::Disk, and contain no symbolic link. Results are those of system calls: -errno after an error.
// Only take_time() and the syncs suspend, except that a change suspends if a crash strikes just before it
// (sim/faults/cues.h).
#pragma once

#include <list>
#include <map>
#include <optional>
#include <set>

#include "sim/guest/files/private_files.h"
#include "sim/guest/sandbox/sandbox.h"
#include "sim/guest/volumes/shared_volumes.h"
#include "sim/world/file_system/machine_file.h"

namespace mneme::sim::guest {

class Mirror {
 public:
  using File = MirroredFile;

  // Writes the real files.
  Mirror(Env& env, Machine& machine, const Command& command, const Sandbox& sandbox);
  ~Mirror();

  bool has(const struct stat& status) const { return part_with(status) != nullptr; }
  // Returns nullopt if the file is not on the disk yet, or has lost its last name.
  std::optional<File> find(const struct stat& status) const;
  // Puts a file that the sandbox supplied onto the simulated disk. Call before the guest changes a real file or its
  // name. The file may get another inode number.
  void adopt(const HostFd& file);
  // Adopts the directory, and returns the disk's path for `name` in it. Returns nullopt if the directory is not on the
  // disk.
  std::optional<std::string> path_in(const HostFd& directory, const std::string& name);
  // Null for files of the host and of an image. Valid until the next change.
  FileAttributes* attributes_of(const struct stat& status);
  UnseenChanges& unseen(const File& file) { return part_with(file.path).folder.unseen; }
  void find_closes();

  bool has_shared_volumes() const { return parts_.size() > 1; }
  // Call before the guest changes a real name, or opens with O_TRUNC. The real files of a shared volume outlive a kill,
  // so their crash points must come before the real change.
  void before_real_change(std::string_view what, const std::optional<std::string>& path);
  // Call when the guest has changed real names. If the disk is full, added() removes the new name again and fails.
  int64_t added(const std::string& path, const struct stat& status);
  // Call before added() for a hard link, because an overlay may give the link another inode number than its original.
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
  // Call just before the real bytes become zeros.
  void zeroed(const File& file, FileRange range);

  void start_writeback(const File& file, FileRange range);
  int64_t sync(const File& file, FileRange range, bool with_attributes);
  int64_t sync_all();
  // `what`: see RunTrace::Step.
  void take_time(std::string_view what, const std::string& path, MachineDisk::Kind kind = MachineDisk::Kind::kMeta,
                 uint64_t bytes = 0);

  // For private files, which are not on the disk: only its errors and the time of a sync reach them.
  int64_t admit_growth(const HostFd& file);
  int64_t sync_private(const HostFd& file);

  PrivateFiles private_files;

 private:
  struct Part {
    MirroredFolder& folder;
    MachineDisk& disk;
    SharedVolume* volume;  // null for the machine's own files
  };

  const Part* part_with(const struct stat& status) const;
  const Part& part_with(const std::string& path) const;
  DiskTree::Place place_of(const std::string& path) const { return part_with(path).folder.disk.tree().place(path); }
  MachineFile open_simulated(const File& file);
  FileSystem& file_system(const std::string& path);
  void adopt_name(const std::string& path);
  void after_real_change(std::string_view what, const std::string& path);
  void forget(const struct stat& status);
  void will_change(std::string_view what, const std::string& path);

  Machine& machine_;
  const Command& command_;
  MirroredFolder own_;
  std::list<MachineDisk> disks_of_homes_;
  std::vector<Part> parts_;          // own_ comes last
  std::shared_ptr<Inode> stand_in_;  // Represents all private files in syncs. Created at the first sync.
  std::set<dev_t> writable_devices_;
  std::set<std::string> read_paths_;  // only for the trace
  // Kept open, because an overlay keeps the inode number of a copied file only while the file is in use.
  std::vector<HostFd> adopted_;
  // The attributes of the files that find() does not know. Never iterated.
  std::map<std::pair<dev_t, ino_t>, FileAttributes> others_;
};

}  // namespace mneme::sim::guest
