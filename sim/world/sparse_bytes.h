// A byte array for the content of simulated files. Copies share their sectors, and sectors of zeros take no memory.
//
// Sectors are immutable and reference-counted. A write-ahead log is mostly preallocated zeros, and page cache and disk
// mostly hold the same bytes, so both cost little memory, and a sync copies pointers instead of bytes.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <memory>
#include <span>
#include <vector>

#include "core/base/bytes.h"
#include "core/base/units.h"

namespace mneme::sim {

inline constexpr uint64_t kSector = limits::kSectorBytes;

// The number of sectors that hold `bytes` bytes.
constexpr uint64_t sectors_of(uint64_t bytes) { return (bytes + kSector - 1) / kSector; }

class SparseBytes {
 public:
  using Sector = std::array<uint8_t, kSector>;
  using Content = std::shared_ptr<const Sector>;  // nullptr: the sector is all zeros

  uint64_t size() const { return size_; }
  bool empty() const { return size_ == 0; }
  // Growing adds zeros.
  void resize(uint64_t size);
  // All ranges must lie within size(). read() fills `into` and returns the length of the part that can have non-zero
  // bytes; everything behind it is zeros. copy() copies the range [begin, end) of `from`.
  size_t read(uint64_t offset, std::span<uint8_t> into) const;
  void write(uint64_t offset, ByteView data);
  void copy(const SparseBytes& from, uint64_t begin, uint64_t end);
  // Access to one sector by its number. put_sector() needs a sector that begins below size(), and clears bytes behind
  // size().
  Content sector(uint64_t number) const;
  void put_sector(uint64_t number, Content content);
  // Numbers of the sectors that are not all zeros, ascending. Only these take memory.
  std::vector<uint64_t> written_sectors() const;

 private:
  // Sectors per map entry. A node's file then has a few dozen entries instead of a deep tree of single sectors.
  static constexpr uint64_t kGroup = 32;
  using Group = std::array<Content, kGroup>;

  // Sets the sectors [first, last) to zeros.
  void clear(uint64_t first, uint64_t last);

  // Keys are sector numbers divided by kGroup. Invariants: no stored sector is all zeros, and bytes behind size() are
  // zeros.
  std::map<uint64_t, Group> groups_;
  uint64_t size_ = 0;
};

}  // namespace mneme::sim
