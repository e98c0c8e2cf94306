// The steps from which the new process of a sandbox builds its root directory (root.h). A step that fails ends that
// process.
#pragma once

#include <filesystem>

#include "sim/guest/host/host_fd.h"

namespace mneme::sim::guest {

inline constexpr int kChannel = 3;  // the descriptor with which the new process reaches the simulator

// Unless `done`, tells the simulator what has failed, and ends the new process.
void require(bool done, std::string_view what);
void write_text(const std::string& path, std::string_view text);
// Creates missing parents, too.
void make_folder(const std::filesystem::path& path);

// These two copy a file or folder, with the mounts beneath it, for attach().
HostFd mount_of(const std::string& path);
HostFd read_only_mount_of(const std::string& path);
// These two make `at` if it is missing.
void attach(const HostFd& tree, const std::filesystem::path& at);
void mount_new(const char* type, const std::filesystem::path& at, const char* options);

}  // namespace mneme::sim::guest
