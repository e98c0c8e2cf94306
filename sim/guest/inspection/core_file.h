// Writes a stopped process as an ELF core file (core(5)), with the program and libraries that gdb needs for it.
//
//   CoreFile(kernel, thread, SIGSEGV).save("out/db.cores");
//
// writes out/db.cores/postgres-1.core, the files under out/db.cores/root, and postgres-1.gdb for `gdb -x`. Only
// observes.
#pragma once

#include <filesystem>

#include "sim/guest/kernel.h"

namespace mneme::sim::guest {

class CoreFile {
 public:
  // Copies the memory, so the process may end afterwards. gdb selects `thread`. `signal`: 0 if there is none.
  CoreFile(Kernel& kernel, const Thread& thread, int signal);

  // Returns the path of the commands for gdb. kIo: a file cannot be written.
  Result<std::string> save(const std::filesystem::path& folder) const;

 private:
  std::string name_;
  std::string program_;  // its path in the guest
  HostFd core_;
  std::map<std::string, HostFd> files_;  // by their paths in the guest
};

}  // namespace mneme::sim::guest
