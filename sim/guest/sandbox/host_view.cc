#include "sim/guest/sandbox/host_view.h"

#include <fmt/format.h>
#include <mntent.h>
#include <sys/mount.h>
#include <sys/statvfs.h>
#include <sys/sysmacros.h>

#include <deque>
#include <fstream>
#include <ranges>
#include <sstream>

#include "sim/guest/sandbox/mounts.h"

namespace mneme::sim::guest {

namespace {

namespace fs = std::filesystem;
using Paths = std::set<std::string>;  // absolute

constexpr const char* kSourceOfView = "mneme-host-view";  // marks the mounts
constexpr const char* kRoomForChanges = "size=8g,mode=755";
// These bound the time that each seed needs to begin.
constexpr size_t kMaxRebuiltEntries = 32;  // For a folder that leads to no likely place.
constexpr size_t kMaxOverlays = 64;  // With this many overlays, only folders that lead to a likely place are rebuilt.
constexpr off_t kMaxCopiedBytes = 1 << 20;  // A larger file is mounted read-only instead of copied.

// Returns the paths that lie below `folder`, which must not be "/".
auto paths_below(const Paths& paths, const std::string& folder) {
  return std::ranges::subrange(paths.lower_bound(folder + '/'), paths.lower_bound(folder + char{'/' + 1}));
}

Paths mount_points() {
  Paths points;
  FILE* table = ::setmntent("/proc/self/mounts", "r");
  require(table != nullptr, "cannot list the mounts");
  while (const mntent* entry = ::getmntent(table)) points.emplace(entry->mnt_dir);
  ::endmntent(table);
  return points;
}

Paths entries_of(const std::string& folder) {
  Paths entries;
  std::error_code error;
  for (fs::directory_iterator at(folder, error); at != fs::directory_iterator(); at.increment(error))
    entries.insert(at->path());
  return entries;
}

// The new process has capabilities that the guest lacks. access() ignores them, unless the user is root.
bool user_may(int access, const std::string& path) { return ::access(path.c_str(), access) == 0; }

// An ordinary user becomes the owner of each copy, so the owner's rights must be those that the user has on the host.
void copy_attributes(const std::string& path, const struct stat& status, const std::string& copy) {
  const timespec times[] = {status.st_mtim, status.st_mtim};
  ::utimensat(AT_FDCWD, copy.c_str(), times, AT_SYMLINK_NOFOLLOW);
  (void)!::lchown(copy.c_str(), status.st_uid, status.st_gid);
  if (S_ISLNK(status.st_mode)) return;
  mode_t mode = status.st_mode & ALLPERMS;
  if (::geteuid() != 0)
    mode = (mode & ~mode_t{S_IRWXU}) | (user_may(R_OK, path) ? S_IRUSR : 0) | (user_may(W_OK, path) ? S_IWUSR : 0) |
           (user_may(X_OK, path) ? S_IXUSR : 0);
  ::chmod(copy.c_str(), mode);
}

// Adds the writable folders below `folder`. A project that several users share needs this.
void add_writable_folders(const std::string& folder, Paths& places) {
  constexpr size_t kMaxPlaces = 2000;
  for (std::deque<std::string> left = {folder}; !left.empty() && places.size() < kMaxPlaces; left.pop_front())
    for (const std::string& path : entries_of(left.front()))
      if (struct stat status{};
          ::lstat(path.c_str(), &status) == 0 && S_ISDIR(status.st_mode) && user_may(W_OK, path)) {
        places.insert(path);
        left.push_back(path);
      }
}

class HostView {
 public:
  explicit HostView(const Workplace& workplace) : workplace_(workplace) {}

  void rebuild(const std::string& folder, const Paths& entries) {
    for (const std::string& path : entries)
      if (path == "/dev" || path == "/proc" || path == "/sys")
        make_folder("root" + path);
      else if (!workplace_.hidden.contains(path))
        add(path);
    if (struct stat status{}; ::stat(folder.c_str(), &status) == 0) copy_attributes(folder, status, "root" + folder);
  }

  void add(const std::string& path) {
    struct stat status{};
    if (::lstat(path.c_str(), &status) != 0) return;
    const std::string copy = "root" + path;
    std::error_code error;
    if (S_ISDIR(status.st_mode)) return add_folder(path, status);
    if (S_ISLNK(status.st_mode)) {
      fs::copy_symlink(path, copy, error);
    } else if (!S_ISREG(status.st_mode)) {
      return;
    } else if (status.st_size > kMaxCopiedBytes || !fs::copy_file(path, copy, error)) {
      return add_read_only(path);
    }
    copy_attributes(path, status, copy);
  }

 private:
  bool leads_to_likely_place(const std::string& folder) const {
    return workplace_.places.contains(folder) || !paths_below(workplace_.places, folder).empty() ||
           (workplace_.folder != "/" && folder.starts_with(workplace_.folder + '/'));
  }

  void add_folder(const std::string& path, const struct stat& status) {
    const std::string copy = "root" + path;
    ::mkdir(copy.c_str(), 0);
    if (!user_may(X_OK, path)) return copy_attributes(path, status, copy);
    if (paths_below(mounts_, path).empty()) {
      struct statvfs system{};
      const bool is_writable = ::statvfs(path.c_str(), &system) == 0 && !(system.f_flag & ST_RDONLY);
      if (std::error_code error; is_writable && fs::is_empty(path, error)) return copy_attributes(path, status, copy);
      if (is_writable && add_overlay(path)) return;
      require(!is_writable || !(workplace_.folder + '/').starts_with(path + '/'),
              "cannot mount an overlay over " + path);
      return add_read_only(path);
    }
    const Paths entries = entries_of(path);
    const bool is_cheap = entries.size() <= kMaxRebuiltEntries && overlays_ < kMaxOverlays;
    if (user_may(R_OK, path) && (is_cheap || leads_to_likely_place(path))) return rebuild(path, entries);
    add_read_only(path);
  }

  // The file may have vanished meanwhile.
  static void add_read_only(const std::string& path) {
    if (user_may(F_OK, path)) attach(read_only_mount_of(path), "root" + path);
  }

  // Makes the folders from `top` to `place` in the upper layer of an overlay.
  static void make_way(const std::string& top, const std::string& place, const std::string& upper) {
    for (size_t end = top.size();; end = std::min(place.find('/', end + 1), place.size())) {
      const std::string path = place.substr(0, end), copy = upper + path.substr(top.size());
      struct stat status{};
      if (::lstat(path.c_str(), &status) != 0 || !S_ISDIR(status.st_mode)) return;
      if (::mkdir(copy.c_str(), 0) == 0) copy_attributes(path, status, copy);
      if (end == place.size()) return;
    }
  }

  bool add_overlay(const std::string& path) {
    const std::string upper = fmt::format("disk/upper{}", ++overlays_), work = fmt::format("disk/work{}", overlays_);
    ::mkdir(work.c_str(), 0700);
    make_way(path, path, upper);
    for (const std::string& place : paths_below(workplace_.places, path)) make_way(path, place, upper);
    for (const std::string& hidden : paths_below(workplace_.hidden, path)) {
      make_way(path, fs::path(hidden).parent_path(), upper);
      ::mknod((upper + hidden.substr(path.size())).c_str(), S_IFCHR, 0);  // the overlay's mark of a removed file
    }
    // Named by descriptor, because a path may have commas and colons.
    const HostFd lower(::open(path.c_str(), O_PATH));
    const std::string options =
        fmt::format("lowerdir={},upperdir={},workdir={},userxattr,xino=on", lower.link(), upper, work);
    return ::mount(kSourceOfView, ("root" + path).c_str(), "overlay", MS_NOSUID | MS_NODEV, options.c_str()) == 0;
  }

  const Workplace& workplace_;
  const Paths mounts_ = mount_points();
  size_t overlays_ = 0;
};

}  // namespace

std::set<std::string> likely_places(const std::string& folder, const std::vector<std::string>& environment) {
  Paths given = {"/tmp", "/var/tmp", "/run/lock"}, places = {folder};
  for (const std::string& variable : environment)
    for (const auto part : std::views::split(std::string_view(variable).substr(variable.find('=') + 1), ':'))
      if (!part.empty() && part.front() == '/') given.emplace(part.begin(), part.end());
  for (const std::string& path : given) {
    std::error_code error;
    fs::path real = fs::weakly_canonical(path, error);
    // A cache may not exist yet. A file, such as a program or a certificate, is no place to write.
    while (!error && !user_may(F_OK, real) && real.has_relative_path()) real = real.parent_path();
    if (!error && fs::is_directory(real, error) && user_may(W_OK, real)) places.insert(real);
  }
  if (struct stat status{}; ::stat(folder.c_str(), &status) == 0 && has_unknown_owner(status) && user_may(W_OK, folder))
    add_writable_folders(folder, places);
  return places;
}

bool has_unknown_owner(const struct stat& status) {
  static const uid_t kUser = ::geteuid();
  static const gid_t kGroup = ::getegid();
  return kUser != 0 && (status.st_uid != kUser || status.st_gid != kGroup);
}

void mount_host_view(const Workplace& workplace) {
  make_folder("disk");
  require(::mount(kSourceOfView, "disk", "tmpfs", MS_NOSUID | MS_NODEV, kRoomForChanges) == 0,
          "cannot mount a new tmpfs");
  make_folder("disk/root/dev/shm");
  attach(mount_of("disk/root"), "root");
  HostView view(workplace);
  view.rebuild("/", entries_of("/"));
  view.add("/dev/shm");
}

std::set<dev_t> devices_of_host_view(pid_t process) {
  std::set<dev_t> devices;
  std::ifstream table(fmt::format("/proc/{}/mountinfo", process));
  for (std::string line; std::getline(table, line);) {  // "61 60 0:44 / /usr rw - overlay mneme-host-view rw,..."
    unsigned id = 0, parent = 0, high = 0, low = 0;
    char colon = 0;
    if (line.contains(fmt::format(" {} ", kSourceOfView)) &&
        std::istringstream(line) >> id >> parent >> high >> colon >> low)
      devices.insert(makedev(high, low));
  }
  return devices;
}

}  // namespace mneme::sim::guest
