#include "sim/guest/host/mappings.h"

#include <fmt/format.h>
#include <sys/mman.h>

#include <fstream>
#include <sstream>

namespace mneme::sim::guest {

std::vector<Mapping> read_mappings(pid_t task) {
  std::vector<Mapping> all;
  std::ifstream maps(fmt::format("/proc/{}/maps", task));
  for (std::string line; std::getline(maps, line);) {
    Mapping& one = all.emplace_back();
    std::istringstream words(line);
    char dash = 0;
    std::string device, number;
    words >> std::hex >> one.begin >> dash >> one.end >> one.rights >> one.offset >> device >> number >> std::ws;
    std::getline(words, one.path);
  }
  return all;
}

FileView::FileView(const HostFd& file) {
  const auto size = static_cast<size_t>(file.status().st_size);
  const void* bytes = ::mmap(nullptr, size, PROT_READ, MAP_PRIVATE, file.get(), 0);
  if (bytes != MAP_FAILED) bytes_ = {static_cast<const char*>(bytes), size};
}

FileView::~FileView() {
  if (!bytes_.empty()) ::munmap(const_cast<char*>(bytes_.data()), bytes_.size());
}

}  // namespace mneme::sim::guest
