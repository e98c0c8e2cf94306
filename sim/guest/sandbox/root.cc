#include "sim/guest/sandbox/root.h"

#include <fmt/format.h>
#include <sys/mount.h>
#include <sys/syscall.h>

#include <filesystem>
#include <set>

#include "sim/guest/antithesis/interface.h"
#include "sim/guest/sandbox/host_view.h"
#include "sim/guest/volumes/shared_volumes.h"

namespace mneme::sim::guest {

namespace {

namespace fs = std::filesystem;

constexpr const char* kOwnFolder = "dev/.mneme";
constexpr const char* kUnusedDisk = "dev/.mneme/disk";  // the files of a workplace are not mirrored

// A file or folder that is to be added to the new root.
struct Tree {
  fs::path at;
  HostFd mount;
  bool is_copied = false;
};

Tree new_tree(const fs::path& at, const char* options, const char* type = "tmpfs") {
  mount_new(type, "new", options);
  return {at, mount_of("new")};
}

// Keeps the times of files, because Python compares them with those in its compiled files.
void copy_tree(const fs::path& from, fs::file_status status, const fs::path& to) {
  std::error_code error;
  fs::remove_all(to, error);
  make_folder(fs::is_directory(status) ? to : to.parent_path());
  if (fs::is_symlink(status)) fs::copy_symlink(from, to, error);
  if (fs::is_regular_file(status) && fs::copy_file(from, to, error))
    fs::last_write_time(to, fs::last_write_time(from, error), error);
  require(!error, "cannot copy the volume /" + to.string());
  if (!fs::is_directory(status)) return;
  for (const fs::path& inner : std::set<fs::path>(fs::directory_iterator(from, error), {}))
    copy_tree(inner, fs::symlink_status(inner, error), to / inner.filename());
}

// Makes the file, or covers the one that is there. Does nothing in a folder of the host that lacks the file.
void provide(const fs::path& path, std::string_view text, const Command& command) {
  std::error_code ignored;
  const bool is_container = command.container.has_value(), is_own = *path.begin() == "dev" || *path.begin() == "sys";
  const bool is_on_disk = is_container && !is_own, is_of_user = command.workplace && !is_own;
  if (!is_of_user) make_folder(path.parent_path());
  const mode_t mode = path.string().starts_with(kOwnFolder) ? 0755 : 0644;
  if (!is_on_disk && !is_of_user && ::mknod(path.c_str(), S_IFREG | mode, 0) == 0) return write_text(path, text);
  if (!is_on_disk && !fs::is_regular_file(fs::symlink_status(path, ignored))) return;
  const fs::path cover = kOwnFolder / path;
  make_folder(cover.parent_path());
  write_text(cover, text);
  attach(is_container ? mount_of(cover) : read_only_mount_of(cover), path);
}

std::vector<Tree> trees_of_host(const Command& command) {
  std::error_code ignored;
  std::vector<Tree> trees;
  const auto add = [&](const fs::path& at, const fs::path& path) {
    trees.push_back({at.relative_path(), read_only_mount_of(path)});
  };
  for (const char* path : {"/dev/null", "/dev/zero", "/dev/random", "/dev/urandom"}) add(path, path);
  add("/dev/console", "/dev/full");
  if (command.workplace) add("/dev/full", "/dev/full");
  if (fs::is_character_file("/dev/tty", ignored)) add("/dev/tty", "/dev/tty");  // the guest has a session of its own
  if (!command.container && !command.workplace) {
    for (const char* path : {"/usr", "/etc", "/opt", "/bin", "/sbin", "/lib", "/lib64"})
      if (fs::exists(path, ignored)) add(path, path);
    // The file is out of reach if a build has just replaced it.
    if (const fs::path own = fs::read_symlink("/proc/self/exe", ignored); fs::exists(own, ignored)) {
      add("/run/bin/mneme", own);
      // The program's own libraries: in its build folder, and if it is installed (cmd/cmake/runtime.cmake).
      for (const char* libraries : {"lib/mneme", "../lib/mneme"})
        if (fs::exists(own.parent_path() / libraries, ignored))
          add((fs::path("/run/bin") / libraries).lexically_normal(), own.parent_path() / libraries);
    }
  }
  for (const std::string& path : command.mounts) add(path, path);
  for (const Volume& volume : command.container.value_or(Container()).volumes) {
    Tree& tree = trees.emplace_back(fs::path(volume.target).relative_path());
    tree.is_copied = volume.kind == Volume::Kind::kCopy;
    if (tree.is_copied || volume.kind == Volume::Kind::kReadOnly) tree.mount = read_only_mount_of(volume.source);
    if (volume.kind != Volume::Kind::kShared) continue;
    const std::string folder = SharedVolumes::real_path_of(volume.name);
    tree.mount = volume.is_read_only ? read_only_mount_of(folder) : mount_of(folder);
  }
  return trees;
}

// These three mount the new root at "root", and return its writable parts. The first two need a tmpfs at "disk".
std::vector<Tree> begin_machine() {
  mount_new("tmpfs", "root", "mode=755");
  ::mkdir("disk/data", 0700);
  for (const char* name : {"cache", "lib", "log", "spool", "tmp"}) make_folder(fs::path("disk/var") / name);
  require(::symlink("/run", "disk/var/run") == 0 && ::symlink("/run/lock", "disk/var/lock") == 0, "cannot fill /var");
  std::vector<Tree> trees;
  for (const char* name : {"data", "var"}) trees.push_back({name, mount_of(fs::path("disk") / name)});
  trees.push_back(new_tree("tmp", "size=1g"));
  trees.push_back(new_tree("run", "size=1g,mode=755"));
  trees.push_back({"run/lock"});
  return trees;
}

std::vector<Tree> begin_container(const HostFd& image) {
  attach(image, "image");
  for (const char* folder : {"disk/changes", "disk/work"}) make_folder(folder);
  mount_new("overlay", "root", "lowerdir=image,upperdir=disk/changes,workdir=disk/work,userxattr,xino=on");
  std::vector<Tree> trees;
  for (const char* name : {"dev", "sys"}) trees.push_back(new_tree(name, "size=64m,mode=755"));
  return trees;
}

std::vector<Tree> begin_workplace(const Workplace& workplace) {
  mount_host_view(workplace);
  std::vector<Tree> trees;
  trees.push_back(new_tree("dev", "size=64m,mode=755"));
  trees.push_back(new_tree("sys", "size=64m,mode=755"));
  trees.push_back({"dev/shm", mount_of("root/dev/shm")});
  return trees;
}

bool is_in_other_mount(const fs::path& path) {
  const HostFd folder(::open(path.parent_path().c_str(), O_PATH));
  return folder && folder.status().st_dev != HostFd(::open("/", O_PATH)).status().st_dev;
}

// Mounts a private copy over the file, because other machines may see the file's folder.
void attach_copy(const Tree& file) {
  const fs::path cover = kOwnFolder / ("copies" / file.at);
  copy_tree(file.mount.link(), fs::file_status(fs::file_type::regular), cover);
  attach(mount_of(cover), file.at);
}

void add_tree(const Tree& tree) {
  std::error_code ignored;
  if (!tree.mount)
    make_folder(tree.at);
  else if (tree.is_copied && S_ISREG(tree.mount.status().st_mode) && is_in_other_mount(tree.at))
    attach_copy(tree);
  else if (tree.is_copied)
    copy_tree(tree.mount.link(), fs::status(tree.mount.link(), ignored), tree.at);
  else
    attach(tree.mount, tree.at);
}

}  // namespace

// The trees are added only after pivot_root(), so no symbolic link in an image can lead to the host's files.
void make_root(const Command& command, const std::map<std::string, std::string>& files) {
  const std::optional<Container>& container = command.container;
  require(::mount(nullptr, "/", nullptr, MS_REC | MS_PRIVATE, nullptr) == 0, "cannot make mounts private");
  std::vector<Tree> of_host = trees_of_host(command);  // taken first, because the work below hides the host's /sys
  const HostFd image = container ? read_only_mount_of(container->image) : HostFd();
  mount_new("tmpfs", "/sys", "mode=755");
  require(::chdir("/sys") == 0, "cannot enter the new root");
  if (!command.workplace) mount_new("tmpfs", "disk", "size=2g,mode=755");
  std::vector<Tree> own = command.workplace ? begin_workplace(*command.workplace)
                          : container       ? begin_container(image)
                                            : begin_machine();
  if (!command.workplace) own.push_back(new_tree("dev/shm", "size=1g"));
  own.push_back(new_tree(kOwnFolder, "size=1g"));
  if (command.workplace) own.push_back(new_tree(kUnusedDisk, "size=4k,mode=0"));
  own.push_back(new_tree("dev/pts", "ptmxmode=666,mode=620", "devpts"));
  own.push_back(new_tree("proc", "subset=pid", "proc"));
  for (size_t i = 0; container && i < container->volumes.size(); ++i)
    if (Tree& tree = of_host[of_host.size() - container->volumes.size() + i];
        container->volumes[i].kind == Volume::Kind::kMemory)
      tree = new_tree(tree.at, "size=1g");

  require(::chdir("root") == 0 && ::syscall(SYS_pivot_root, ".", ".") == 0 && ::umount2(".", MNT_DETACH) == 0 &&
              ::chdir("/") == 0,
          "cannot change the root directory");
  for (const std::vector<Tree>* trees : {&own, &of_host}) std::ranges::for_each(*trees, add_tree);
  for (const auto& [path, text] : files) provide(path, text, command);
  make_folder(kSdkOutputFolder);
  std::error_code ignored;
  fs::create_symlink("/proc/self/fd", "dev/fd", ignored);
  fs::create_symlink("pts/ptmx", "dev/ptmx", ignored);
  for (int fd = 0; const char* name : {"dev/stdin", "dev/stdout", "dev/stderr"})
    fs::create_symlink(fmt::format("/proc/self/fd/{}", fd++), name, ignored);
  if (container) return make_folder(container->directory);
  if (command.workplace) return;
  mount_attr read_only{.attr_set = MOUNT_ATTR_RDONLY};
  require(::mount_setattr(AT_FDCWD, "/", 0, &read_only, sizeof read_only) == 0, "cannot protect the root directory");
}

std::vector<std::string> writable_folders(const Command& command) {
  if (command.workplace) return {kUnusedDisk, "dev", "sys", kOwnFolder, "dev/pts"};
  if (!command.container) return {"data", "tmp", "dev/shm", "run", kOwnFolder, "dev/pts"};
  std::vector<std::string> folders{".", "dev", "dev/shm", "sys", kOwnFolder, "dev/pts"};
  for (const Volume& volume : command.container->volumes)
    if (volume.kind == Volume::Kind::kMemory || volume.kind == Volume::Kind::kShared) folders.push_back(volume.target);
  return folders;
}

}  // namespace mneme::sim::guest
