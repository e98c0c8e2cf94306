// Caches the data blocks in which cursors have lately begun, verified and decompressed.
//
// Each page of a SCAN has new cursors, and a block has the keys of many pages. Without this cache, reading the same
// blocks again would cost far more than the page itself. The cache's size is fixed, so its memory is not counted.
#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <string>

#include "core/base/hash.h"

namespace mneme::storage {

class SoughtBlocks {
 public:
  using Entries = std::shared_ptr<const std::string>;

  // `file` is a hash of the file's identity. Returns null if the block is not cached.
  Entries find(uint64_t file, uint64_t offset) const {
    const Block& block = blocks_[place_of(file, offset)];
    return block.file == file && block.offset == offset ? block.entries : nullptr;
  }
  void add(uint64_t file, uint64_t offset, std::string_view entries) {
    blocks_[place_of(file, offset)] = {file, offset, std::make_shared<const std::string>(entries)};
  }

 private:
  static constexpr size_t kPlaces = 64;
  struct Block {
    uint64_t file = 0;
    uint64_t offset = 0;
    Entries entries;
  };

  static size_t place_of(uint64_t file, uint64_t offset) { return fold(file, offset) % kPlaces; }

  std::array<Block, kPlaces> blocks_;
};

}  // namespace mneme::storage
