// The program and the libraries of a process, for gdb. They may lie in an image, or have been built in the guest.
//
// save() puts them below FOLDER/root, at their paths in the guest, which suits `set sysroot`. With `uses_host`, files
// that the host also has are not copied. That saves space, and gdb finds their pretty printers.
#pragma once

#include <filesystem>

#include "sim/guest/kernel/kernel.h"

namespace mneme::sim::guest {

class ProgramFiles {
 public:
  // Opens the files, so the guest may end afterwards.
  ProgramFiles(Kernel& kernel, const Thread& thread);

  // Skips files that the folder has already. Fails with kIo if a file cannot be written.
  Result<void> save(const std::filesystem::path& folder, bool uses_host) const;
  uint64_t bytes_to_save(const std::filesystem::path& folder, bool uses_host) const;
  // Where gdb finds a file of the guest: an absolute path of the host, or one within the folder.
  std::filesystem::path path_of(const std::string& path, bool uses_host) const;
  std::filesystem::path path_of_program(bool uses_host) const { return path_of(program_, uses_host); }
  bool host_has_all_libraries() const;
  // Whether the program's table of symbols has a function of this name.
  bool has_function(std::string_view name) const;

 private:
  bool is_on_host(const std::string& path) const;

  bool is_container_;
  std::string program_;                  // The program's path in the guest.
  std::map<std::string, HostFd> files_;  // Keyed by path in the guest.
};

// Copies a file, and keeps its holes. Only the user can read the copy. Fails with kIo if it cannot be written.
Result<void> save_copy(const HostFd& from, const std::filesystem::path& path);

}  // namespace mneme::sim::guest
