// The volumes that several machines of a run mount.
//
// Such a volume is one real tmpfs, so its users share locks, mappings and Unix sockets. It mirrors the folder "../NAME"
// on the disk of its home machine, and has the faults of that disk.
//
// Containers with a common volume run on one host, so no user may outlive writes that it has seen. Therefore:
//
//   a user loses power, and the volume has
//   nothing unsynced        the other users go on
//   unsynced changes        all users lose power, and so does the home
//
// A user with test commands is the exception. It stands for an observer outside that host, so it goes on and sees what
// the volume has lost. The files that it has changed itself are its records, and lose nothing.
//
// Only watch() suspends.
#pragma once

#include <set>

#include "sim/guest/command.h"
#include "sim/guest/volumes/mirrored_folder.h"

namespace mneme::sim::guest {

struct SharedVolume {
  // Call before this machine changes the file, or its name.
  void will_change(uint32_t machine, const std::string& path, bool changes_name);

  MirroredFolder folder;
  const uint32_t home;
  const uint32_t servers;           // Faults spare the machines with higher numbers.
  std::set<uint32_t> users = {};    // machines that have it mounted
  std::set<uint32_t> writers = {};  // machines that have changed it
  bool has_channels = false;        // True if the volume has had Unix sockets or named pipes.
  // The inodes that spared machines have changed, keyed by Inode::number.
  std::map<uint64_t, std::shared_ptr<Inode>> records = {};
};

class SharedVolumes {
 public:
  // Faults spare the machines beyond the first `servers`.
  SharedVolumes(World& world, uint32_t servers) : world_(world), servers_(servers) {}

  // Call before the container starts. Fails with kUnsupported if Linux refuses the mount.
  Result<void> provide(const Container& container);
  SharedVolume& at(const std::string& name) { return *volumes_.at(name); }
  // Where the sandbox finds the real files.
  static std::string real_path_of(const std::string& name);

  // Runs in a fiber of each user of a volume. Calls `look` periodically, because other machines may have made the
  // user's descriptors ready. Suspends until it is cancelled.
  void watch(Env& env, const std::function<void()>& look);
  // Calls `cut_power` for this server, and for all that lose power with it.
  void lose_power(uint32_t server, const std::function<void(uint32_t)>& cut_power);

 private:
  void fill(SharedVolume& volume, const HostFd& source);

  World& world_;
  const uint32_t servers_;
  std::map<std::string, std::unique_ptr<SharedVolume>> volumes_;  // Keyed by Volume::name.
};

}  // namespace mneme::sim::guest
