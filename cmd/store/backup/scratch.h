// Temporary files of the tools, which may be as large as the data.
#pragma once

#include <sys/types.h>

#include <string>

#include "core/base/error.h"

namespace mneme::cmd {

// $TMPDIR or /var/tmp. Not /tmp, which is often in memory.
std::string scratch_root();

// A private folder. A child process removes it when this object or its process ends, even by SIGKILL.
class ScratchFolder {
 public:
  ScratchFolder() = default;
  ~ScratchFolder();
  ScratchFolder(const ScratchFolder&) = delete;
  ScratchFolder& operator=(const ScratchFolder&) = delete;

  // Returns the path. Call it once, before the process has threads or connections. Fails with kIo.
  Result<std::string> make();

 private:
  int pipe_ = -1;  // The child waits until this end of the pipe is closed.
  pid_t child_ = -1;
};

}  // namespace mneme::cmd
