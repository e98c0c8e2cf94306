// Helpers for the commands that read a data directory or a backup.
#pragma once

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/file.h>
#include <unistd.h>

#include <cerrno>
#include <string>

#include "cmd/common/text_layout.h"
#include "net/utc_text.h"

namespace mneme::cmd {

// Keeps writers out of a directory. Unlike Disk::lock(), it neither creates nor writes the file LOCK, so it works on
// a read-only file system.
class ReadersLock {
 public:
  explicit ReadersLock(const std::string& directory)
      : descriptor_(::open((directory + "/LOCK").c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK)),
        is_refused_(descriptor_ >= 0 && ::flock(descriptor_, LOCK_SH | LOCK_NB) != 0 && errno == EWOULDBLOCK) {}
  ~ReadersLock() {
    if (descriptor_ >= 0) ::close(descriptor_);
  }
  ReadersLock(const ReadersLock&) = delete;
  ReadersLock& operator=(const ReadersLock&) = delete;

  bool is_refused() const { return is_refused_; }  // True if a node or a backup is using the directory.

 private:
  int descriptor_;
  bool is_refused_;
};

inline std::string number_of(uint64_t count, std::string_view noun) {
  return fmt::format("{} {}{}", grouped(count), noun, count == 1 ? "" : "s");
}

using net::utc_text;

}  // namespace mneme::cmd
