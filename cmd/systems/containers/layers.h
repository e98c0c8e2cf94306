// Unpacks the layers of an image into a folder, as the OCI image specification describes it.
//
// Nothing is written outside that folder: each path is resolved as if the folder were the root, and none may have "..".
// All files belong to the caller. Devices, named pipes, and the bits for setuid and setgid are left out.
#pragma once

#include <set>

#include "cmd/systems/containers/archive.h"
#include "sim/guest/host/host_fd.h"

namespace mneme::cmd {

// Bounds the size of an archive, and the total size of the files in all layers.
inline constexpr uint64_t kMaxImageBytes = uint64_t{16} << 30;
inline constexpr uint64_t kMaxImageFiles = 2'000'000;

// Opens with O_PATH, and follows links as if `root` were the root directory.
sim::guest::HostFd open_in_root(const sim::guest::HostFd& root, const std::string& path);

class Unpacker {
 public:
  // `folder` must exist and be empty. `on_progress` receives the number of bytes unpacked so far.
  Unpacker(const std::string& folder, std::function<void(uint64_t)> on_progress);

  // Call this for the lowest layer first. Errors are kInvalid, and their messages do not name the image.
  Result<void> add_layer(const ByteSource& layer);

 private:
  Result<void> add_entry(const std::string& path, archive_entry* entry, const ByteSource& content);
  sim::guest::HostFd make_folder(const std::string& path) const;
  void remove_lower(const std::string& path, const std::string& real) const;

  const sim::guest::HostFd root_;
  const std::function<void(uint64_t)> on_progress_;
  std::set<std::string> of_layer_;  // The paths of the current layer so far, and their parents.
  uint64_t bytes_ = 0;
  uint64_t files_ = 0;
};

}  // namespace mneme::cmd
