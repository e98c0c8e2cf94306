// The mappings of a guest's process, and the bytes of the files behind them.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "sim/guest/host/host_fd.h"

namespace mneme::sim::guest {

struct Mapping {
  uint64_t begin = 0;
  uint64_t end = 0;
  uint64_t offset = 0;  // in the file
  std::string rights;   // such as "r-xp"
  std::string path;     // in the guest; empty, or a name such as "[stack]", if there is no file

  bool is_code_of_file() const { return rights.ends_with("xp") && path.starts_with('/'); }
  std::string file_name() const { return path.substr(path.rfind('/') + 1); }
};

// Returns the mappings in ascending order. `task` is the id of a process or thread as the simulator sees it.
std::vector<Mapping> read_mappings(pid_t task);

// The bytes of a file, for as long as this object lives; empty after an error.
class FileView {
 public:
  explicit FileView(const HostFd& file);
  ~FileView();
  FileView(const FileView&) = delete;

  std::string_view bytes() const { return bytes_; }

 private:
  std::string_view bytes_;
};

// Reads a T at `offset`. Returns all zeros if `bytes` ends before the T does.
template <class T>
T struct_at(std::string_view bytes, uint64_t offset) {
  T value{};
  if (offset < bytes.size() && bytes.size() - offset >= sizeof value)
    bytes.copy(reinterpret_cast<char*>(&value), sizeof value, offset);
  return value;
}

}  // namespace mneme::sim::guest
