#include "sim/guest/volumes/shared_volumes.h"

#include <fmt/format.h>
#include <linux/openat2.h>
#include <sched.h>
#include <sys/mount.h>
#include <sys/syscall.h>

#include <algorithm>
#include <filesystem>

#include "sim/world/file_system/file_system.h"

namespace mneme::sim::guest {

namespace {

constexpr const char* kSharedVolumes = "/dev/shm";  // in the simulator's own namespace

// A mount in a namespace of its own vanishes with the process, however that ends.
bool make_room_for_shared_volumes() {
  const std::pair<const char*, std::string> identity[] = {{"setgroups", "deny"},
                                                          {"uid_map", fmt::format("{0} {0} 1", ::geteuid())},
                                                          {"gid_map", fmt::format("{0} {0} 1", ::getegid())}};
  if (::unshare(CLONE_NEWNS) != 0) {
    if (::unshare(CLONE_NEWUSER | CLONE_NEWNS) != 0) return false;
    for (const auto& [name, text] : identity) {
      const HostFd file(::open(fmt::format("/proc/self/{}", name).c_str(), O_WRONLY));
      if (::write(file.get(), text.data(), text.size()) < 0) return false;
    }
  }
  return ::mount(nullptr, "/", nullptr, MS_REC | MS_PRIVATE, nullptr) == 0 &&
         ::mount("tmpfs", kSharedVolumes, "tmpfs", MS_NOSUID | MS_NODEV, "size=2g") == 0;
}

std::set<std::filesystem::path> paths_in(const HostFd& directory) {
  std::error_code ignored;
  return {std::filesystem::directory_iterator(directory.link(), ignored), {}};
}

// The copies are ordinary files of the disk, because restore() finds no real ones below them.
void copy_files(const HostFd& source, DiskState& disk, const std::string& folder) {
  for (const std::filesystem::path& path : paths_in(source)) {
    const HostFd real(::open(path.c_str(), O_PATH | O_NOFOLLOW));
    const mode_t mode = real.status().st_mode;
    if (!S_ISREG(mode) && !S_ISDIR(mode) && !S_ISLNK(mode)) continue;
    const DiskTree::Place place = disk.tree().place(folder / path.filename());
    adopt_real(disk.file_system(), place, real)->is_adopted = false;
    if (S_ISDIR(mode)) copy_files(real, disk, place.path);
  }
  disk.tree().find(folder)->adopted_names.clear();
}

HostFd source_of(const Container& container, const Volume& volume) {
  if (!volume.source.empty()) return HostFd(::open(volume.source.c_str(), O_PATH | O_DIRECTORY));
  const HostFd image(::open(container.image.c_str(), O_PATH));
  const open_how how{.flags = O_PATH | O_DIRECTORY, .resolve = RESOLVE_IN_ROOT};
  return HostFd(::syscall(SYS_openat2, image.get(), volume.target.c_str(), &how, sizeof how));
}

// Removes the real files below this directory that the disk has under another name, or not at all.
void remove_lost_files(MirroredFolder& folder, const HostFd& directory, const std::filesystem::path& on_disk) {
  std::error_code ignored;
  for (const std::filesystem::path& path : paths_in(directory)) {
    const HostFd real(::open(path.c_str(), O_PATH | O_NOFOLLOW));
    const std::shared_ptr<Inode> inode = folder.disk.tree().find(on_disk / path.filename());
    const auto mirrored = folder.files.find(real.status().st_ino);
    if (mirrored == folder.files.end() || mirrored->second.inode != inode)
      std::filesystem::remove_all(path, ignored);
    else if (inode->directory)
      remove_lost_files(folder, real, on_disk / path.filename());
  }
}

// Rewrites the real files from the disk. Files that were not lost keep their identity, so the descriptors and working
// directories of a surviving user stay valid.
void write_anew(MirroredFolder& folder) {
  remove_lost_files(folder, folder.real, folder.path);
  restore(folder);
}

// Creates `inner` on the disk and as real files. Otherwise the sandbox would create a mount point or working directory
// of which the disk knows nothing.
void make_path(MirroredFolder& folder, const std::filesystem::path& inner, bool is_file) {
  std::filesystem::path path = folder.path;
  for (const std::filesystem::path& name : inner.lexically_normal()) {
    const DiskTree::Place place = folder.disk.tree().place(path /= name);
    if (!place.directory || name.empty() || name == "..") return;
    const char* real = folder.relative(place.path);
    const bool is_directory = !is_file || inner != real;
    if (place.inode || (is_directory ? ::mkdirat(folder.real.get(), real, 0755)
                                     : ::mknodat(folder.real.get(), real, S_IFREG | 0644, 0)) != 0)
      continue;
    const struct stat status = HostFd(::openat(folder.real.get(), real, O_PATH)).status();
    const MirroredFile& made =
        folder.files[status.st_ino] = {folder.disk.file_system().make(place, is_directory), place.path};
    made.inode->attributes.mode = status.st_mode;
  }
}

bool has_unsynced_changes(MirroredFolder& folder) {
  folder.disk.file_system().catch_up();
  const auto is_unsynced = [](const auto& file) {
    return !file.second.inode->content.unsynced().empty() || file.second.inode->running_syncs > 0;
  };
  return std::ranges::any_of(folder.files, is_unsynced) ||
         std::ranges::any_of(folder.disk.tree().unsynced(),
                             [&](const auto& change) { return folder.contains(change.path); });
}

bool would_lose(SharedVolume& volume) {
  MirroredFolder& folder = volume.folder;
  if (!folder.disk.contains(folder.path)) return false;
  folder.unseen.find_all();
  for (const auto& [number, inode] : std::exchange(volume.records, {})) {
    DiskSync sync{.inode = inode, .with_attributes = true};
    folder.disk.file_system().begin_sync(sync);
    folder.disk.file_system().end_sync(sync);
  }
  return has_unsynced_changes(folder);
}

}  // namespace

void SharedVolume::will_change(uint32_t machine, const std::string& path, bool changes_name) {
  writers.insert(machine);
  if (machine <= servers) return;
  const DiskTree::Place place = folder.disk.tree().place(path);
  if (place.inode) records[place.inode->number] = place.inode;
  if (place.directory && changes_name) records[place.directory->number] = place.directory;
}

std::string SharedVolumes::real_path_of(const std::string& name) { return fmt::format("{}/{}", kSharedVolumes, name); }

Result<void> SharedVolumes::provide(const Container& container) {
  for (const Volume& wanted : container.volumes) {
    if (wanted.kind != Volume::Kind::kShared) continue;
    if (!volumes_.contains(wanted.name)) {
      const std::string real = real_path_of(wanted.name);
      if ((volumes_.empty() && !make_room_for_shared_volumes()) || ::mkdir(real.c_str(), S_IRWXU) != 0 ||
          ::mount("tmpfs", real.c_str(), "tmpfs", MS_NOSUID | MS_NODEV, "size=2g,mode=755") != 0)
        return fail(ErrorCode::kUnsupported, "cannot mount the shared volumes; stock programs need user namespaces");
      volumes_[wanted.name].reset(new SharedVolume{
          {world_.machine(wanted.home).disk(), "../" + wanted.name, HostFd(::open(real.c_str(), O_PATH)), nullptr},
          wanted.home,
          servers_});
    }
    SharedVolume& volume = at(wanted.name);
    const std::shared_ptr<Inode> root = volume.folder.disk.tree().find(volume.folder.path);
    if (!root || (volume.writers.empty() && root->entries.empty())) fill(volume, source_of(container, wanted));
    const auto make_if_inside = [&](const std::string& path, bool is_file) {
      if (path.starts_with(wanted.target + '/'))
        make_path(volume.folder, path.substr(wanted.target.size() + 1), is_file);
    };
    make_if_inside(container.directory, false);
    std::error_code ignored;
    for (const Volume& other : container.volumes)
      make_if_inside(other.target, std::filesystem::is_regular_file(other.source, ignored));
  }
  return {};
}

// As under Docker, the first image that has files at the target fills an empty volume.
void SharedVolumes::fill(SharedVolume& volume, const HostFd& source) {
  DiskState& disk = volume.folder.disk;
  const bool is_new = !disk.contains(volume.folder.path);  // also after a wipe of the home
  for (const std::string& path : {std::string(".."), volume.folder.path})
    if (!disk.contains(path)) disk.file_system().adopt(disk.tree().place(path), true, {});
  if (source) copy_files(source, disk, volume.folder.path);
  if (is_new) volume.records.clear();
  if (is_new)
    write_anew(volume.folder);
  else
    restore(volume.folder);
}

void SharedVolumes::watch(Env& env, const std::function<void()>& look) {
  for (Instant looked_at = env.clock.now();; look()) {
    const bool has_channels = std::ranges::any_of(volumes_, [](const auto& one) { return one.second->has_channels; });
    env.clock.sleep_for(env.scheduler, has_channels ? 1ms : 100ms);
    if (env.clock.now() < looked_at + UnseenChanges::kLookEvery) continue;
    looked_at = env.clock.now();
    for (const auto& [name, volume] : volumes_) volume->folder.unseen.find_all();
  }
}

void SharedVolumes::lose_power(uint32_t server, const std::function<void(uint32_t)>& cut_power) {
  std::vector<uint32_t> struck{server};
  std::vector<SharedVolume*> losing;
  for (size_t at = 0; at < struck.size(); ++at) {
    for (const auto& [name, volume] : volumes_) {
      std::set<uint32_t> machines = volume->users;
      machines.insert(volume->home);
      const bool is_concerned = machines.contains(struck[at]) || volume->writers.contains(struck[at]);
      if (!is_concerned || std::ranges::count(losing, volume.get()) > 0 || !would_lose(*volume)) continue;
      volume->folder.unseen.crash();
      losing.push_back(volume.get());
      for (const uint32_t other : machines) {
        if (other > servers_ || std::ranges::count(struck, other) > 0) continue;
        world_.trace().record(other, "disk", "loses power too, because it shares the volume " + name);
        struck.push_back(other);
      }
    }
  }
  std::ranges::for_each(struck, cut_power);
  for (SharedVolume* volume : losing) write_anew(volume->folder);
}

}  // namespace mneme::sim::guest
