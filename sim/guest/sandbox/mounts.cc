#include "sim/guest/sandbox/mounts.h"

#include <fmt/format.h>
#include <sys/mount.h>

#include <cstring>

namespace mneme::sim::guest {

void require(bool done, std::string_view what) {
  if (done) return;
  const std::string text = fmt::format("{}: {}", what, std::strerror(errno));
  ::send(kChannel, text.data(), text.size(), 0);
  ::_exit(1);
}

void write_text(const std::string& path, std::string_view text) {
  const HostFd file(::open(path.c_str(), O_WRONLY | O_CREAT, 0644));
  require(::write(file.get(), text.data(), text.size()) == std::ssize(text), "cannot write " + path);
}

void make_folder(const std::filesystem::path& path) {
  std::error_code ignored;
  std::filesystem::create_directories(path, ignored);
}

HostFd mount_of(const std::string& path) {
  HostFd tree(::open_tree(AT_FDCWD, path.c_str(), OPEN_TREE_CLONE | AT_RECURSIVE));
  require(static_cast<bool>(tree), "cannot mount " + path);
  return tree;
}

HostFd read_only_mount_of(const std::string& path) {
  HostFd tree = mount_of(path);
  mount_attr attributes{.attr_set = MOUNT_ATTR_RDONLY | MOUNT_ATTR_NOSUID};
  if (!S_ISCHR(tree.status().st_mode)) attributes.attr_set |= MOUNT_ATTR_NODEV;
  require(::mount_setattr(tree.get(), "", AT_EMPTY_PATH | AT_RECURSIVE, &attributes, sizeof attributes) == 0,
          "cannot mount " + path);
  return tree;
}

void attach(const HostFd& tree, const std::filesystem::path& at) {
  const bool directory = S_ISDIR(tree.status().st_mode);
  make_folder(directory ? at : at.parent_path());
  if (!directory) ::mknod(at.c_str(), S_IFREG, 0);
  const unsigned flags = MOVE_MOUNT_F_EMPTY_PATH | (directory ? MOVE_MOUNT_T_SYMLINKS : 0);
  require(::move_mount(tree.get(), "", AT_FDCWD, at.c_str(), flags) == 0, "cannot mount /" + at.string());
}

void mount_new(const char* type, const std::filesystem::path& at, const char* options) {
  make_folder(at);
  const bool has_devices = std::string_view(type) == "devpts";
  require(::mount(type, at.c_str(), type, MS_NOSUID | (has_devices ? 0 : MS_NODEV), options) == 0,
          fmt::format("cannot mount a new {}", type));
}

}  // namespace mneme::sim::guest
