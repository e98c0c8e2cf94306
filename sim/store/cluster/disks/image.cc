#include "sim/store/cluster/disks/image.h"

#include <algorithm>

#include "core/base/hash.h"
#include "sim/store/cluster/disks/guarded_disk.h"
#include "sim/world/file_system/file_system.h"

namespace mneme::sim {

DiskImage image_of(const DiskTree& tree, const std::string& directory) {
  const std::string prefix = directory.empty() ? "" : directory + "/";
  DiskImage image;
  for (const auto& [path, inode] : tree.cached())
    if (path.starts_with(prefix))
      image[path.substr(prefix.size())] = inode->directory ? std::nullopt : std::optional(inode->content.cached());
  return image;
}

Bytes all_bytes_of(const SparseBytes& file) {
  Bytes bytes(file.size());
  file.read(0, bytes);
  return bytes;
}

SparseBytes file_with(ByteView bytes) {
  SparseBytes file;
  file.resize(bytes.size());
  file.write(0, bytes);
  return file;
}

void mount(DiskImage& image, const std::string& directory, const DiskImage& part) {
  image[directory] = std::nullopt;
  const std::string prefix = directory + "/";
  for (const auto& [path, bytes] : part) image[prefix + path] = bytes;
}

void install(DiskState& disk, const DiskImage& image) {
  DiskTree tree;
  for (const auto& [path, bytes] : image) {
    const std::shared_ptr<Inode> inode = tree.make(tree.place(path), !bytes);
    if (bytes) inode->content = FileContent(*bytes);
  }
  tree.commit(image.size());
  disk.file_system().become(tree);
}

std::string pick_file(const DiskImage& image, uint64_t choice) {
  std::string chosen;
  auto rank = [&](const std::string& path) {
    return std::pair(mix(fold(choice, hash_without_numbers(path))), xxh3(path, choice));
  };
  for (const auto& [path, bytes] : image)
    if (bytes && !bytes->empty() && (chosen.empty() || rank(path) > rank(chosen))) chosen = path;
  return chosen;
}

uint64_t pick_offset(const SparseBytes& bytes, uint64_t begin, uint64_t end, uint64_t choice) {
  std::vector<uint64_t> written = bytes.written_sectors();
  std::erase_if(written, [&](uint64_t sector) { return sector < begin / kSector || sector >= sectors_of(end); });
  if (!written.empty()) {
    begin = std::max(begin, written.front() * kSector);
    end = std::min(end, (written.back() + 1) * kSector);
  }
  constexpr uint64_t kMagnitudes = 16;
  const uint64_t reach = std::min(end - begin, uint64_t{8} << mix(fold(choice, 1)) % kMagnitudes);
  const uint64_t distance = mix(fold(choice, 2)) % reach;
  return mix(fold(choice, 3)) % 2 == 0 ? begin + distance : end - 1 - distance;
}

void damage_bytes(SparseBytes& bytes, uint64_t choice) {
  const uint64_t offset = pick_offset(bytes, 0, bytes.size(), choice);
  if (mix(fold(choice, 4)) % 3 == 0) return bytes.resize(offset);
  uint8_t byte = 0;
  bytes.read(offset, {&byte, 1});
  byte ^= static_cast<uint8_t>(1U << choice % 8);
  bytes.write(offset, {&byte, 1});
}

std::string damage_any_file(DiskImage& image, uint64_t choice) {
  std::string path = pick_file(image, choice);
  if (path.empty() || mix(fold(choice, 5)) % 4 == 0)
    image.erase(path);
  else
    damage_bytes(*image[path], choice);
  return path;
}

}  // namespace mneme::sim
