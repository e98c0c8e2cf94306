// Writes a stopped process as an ELF core file (core(5)), with the program and libraries that gdb needs for it.
//
//   CoreFile(kernel, thread, SIGSEGV, max_bytes).save({"out/db.cores"});
//
// writes out/db.cores/postgres-1-crashed.core, the files under out/db.cores/root, and postgres-1-crashed.gdb for
// `gdb -x`. Only observes.
#pragma once

#include "sim/guest/inspection/program_files.h"
#include "sim/run/guest_inspector.h"

namespace mneme::sim::guest {

class CoreFile {
 public:
  // Copies the memory, so the process may end afterwards. gdb selects `thread`. `status` is the waitpid() status with
  // which the process is about to end, or 0 if it goes on.
  CoreFile(Kernel& kernel, const Thread& thread, int status, uint64_t max_bytes);

  // Returns the disk space that save() needs, or UINT64_MAX if the memory exceeded `max_bytes` and cannot be saved.
  uint64_t bytes_to_save(const CoreExport& how) const;
  // Returns the path of the command file for gdb. Fails with kIo if a file cannot be written.
  Result<std::string> save(const CoreExport& how) const;

 private:
  // gdb looks for all libraries of a core file below one root.
  bool uses_host(const CoreExport& how) const { return how.links_host_files && files_.host_has_all_libraries(); }

  std::string name_;
  HostFd core_;
  ProgramFiles files_;
};

}  // namespace mneme::sim::guest
