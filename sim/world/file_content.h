// The content of one simulated file: the cached bytes that processes read, the durable bytes, and the unsynced
// operations between the two.
//
// Unsynced operations depend on each other. After a power loss any set of them may have survived that includes, for
// every operation, those that it depends on. The survivors take effect in the order in which they were issued.
//   - A write consists of one write per sector that it touches. Each writes the whole sector as it then was, and
//     depends on the earlier writes of that sector. So any version of a sector can survive. It also depends on earlier
//     truncations that cut off the whole sector, because the file system allocates new space for bytes written after
//     them.
//   - A change of the file's size depends only on earlier changes of the size. A write grows the file page by page, so
//     the file can end at any of these pages. A truncation is one step, and turns the bytes that it cuts off into
//     zeros.
//   - Data behind the surviving size is lost. Bytes that were never written are zeros.
//
// FileContent makes no random decisions: settle() asks the caller. It keeps old versions only of sectors that are
// written again before a sync.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <span>
#include <vector>

#include "sim/world/sparse_bytes.h"

namespace mneme::sim {

class FileContent {
 public:
  static constexpr uint64_t kPage = 4096;

  // Consecutive sectors.
  struct Run {
    uint64_t first = 0;
    uint64_t count = 0;
  };

  // An unsynced write or truncation.
  struct Operation {
    uint64_t begin = 0;  // written bytes are [begin, end); empty for a truncation
    uint64_t end = 0;
    uint64_t old_size = 0;
    uint64_t new_size = 0;
    bool is_write() const { return begin < end; }
    uint64_t first_sector() const { return begin / kSector; }
    uint64_t end_sector() const { return (end + kSector - 1) / kSector; }
    bool writes(uint64_t sector) const { return is_write() && first_sector() <= sector && sector < end_sector(); }
    // Whether a truncation removes bytes of the sector.
    bool cuts(uint64_t sector) const { return new_size < old_size && new_size < (sector + 1) * kSector; }
    uint64_t growth_begin() const { return std::max(old_size, begin); }
    uint64_t size_steps() const;  // sizes that the file passes through: one per page that a write adds
  };

  FileContent() = default;
  explicit FileContent(const SparseBytes& durable) : cached_(durable), durable_(durable) {}

  const SparseBytes& cached() const { return cached_; }
  const SparseBytes& durable() const { return durable_; }
  uint64_t size() const { return cached_.size(); }

  void write(uint64_t offset, ByteView data);  // `data` is not empty
  void truncate(uint64_t size);

  // Number of writes and truncations so far. A sync that is called now covers all of them.
  uint64_t operations() const { return done_ + pending_.size(); }
  // The unsynced operations, oldest first. Operations are numbered from 0, and the first of these has the number
  // synced_operations().
  std::span<const Operation> unsynced() const { return pending_; }
  uint64_t synced_operations() const { return done_; }
  // Makes the first `operations` operations durable. No effect if they already are.
  void sync(uint64_t operations);
  // The writes that sync(operations) would make durable, each as its sectors.
  std::vector<Run> unsynced_writes(uint64_t operations) const;

  // settle() makes one of the states that a power loss may leave durable, and drops all unsynced operations.
  // `size_version` selects the size: 0 is the durable size, size_versions() - 1 that of the cache. choose(sector, n)
  // selects one of the n >= 2 versions of a sector: 0 is the durable one, n - 1 the newest. settle() calls it in
  // ascending order for each sector below the new size that has an unsynced version. The cache does not change; see
  // evict().
  uint64_t size_versions() const;
  void settle(uint64_t size_version, const std::function<uint64_t(uint64_t sector, uint64_t versions)>& choose);
  // The same, but choose() gets the numbers of the operations that made versions 1, 2... of the sector.
  using ChooseWrite = std::function<uint64_t(uint64_t sector, std::span<const uint64_t> writes)>;
  void settle_writes(uint64_t size_version, const ChooseWrite& choose);
  // Drops the clean part of the cache: later reads return the durable bytes with the unsynced operations applied.
  void evict();

  // flip() and overwrite() damage durable bytes. Reads return the cached bytes until evict().
  void flip(uint64_t offset, uint8_t mask);
  struct DurableSector {
    SparseBytes::Content content;
    bool readable = true;
  };
  DurableSector durable_sector(uint64_t sector) const;
  void overwrite(uint64_t sector, DurableSector with);  // no effect behind the durable size
  // From now on the sector cannot be read, cached or not, until it is written again as a whole.
  void make_unreadable(uint64_t sector) { unreadable_.insert(sector); }
  // The first sector within bytes [begin, end) that cannot be read. Sectors with an unsynced write can: the cache has
  // them.
  std::optional<uint64_t> unreadable_in(uint64_t begin, uint64_t end) const;

 private:
  // The content of a sector between two unsynced operations that change it. Operations are numbered from 0.
  struct Version {
    uint64_t since;  // the operation that produced the content
    uint64_t until;  // the operation that replaced it
    uint64_t sector;
    SparseBytes::Content content;
  };

  void keep_versions(uint64_t first, uint64_t end);
  SparseBytes::Content version(uint64_t operation, uint64_t sector) const;
  // Returns how many unsynced operations have their change of the size on the disk.
  uint64_t settle_size(uint64_t size_version);

  SparseBytes cached_;
  SparseBytes durable_;
  std::vector<Operation> pending_;  // unsynced, oldest first
  uint64_t done_ = 0;               // operations that have left pending_: the number of its first one
  uint64_t touched_end_ = 0;        // no unsynced operation has changed sectors from here on
  std::vector<Version> versions_;   // sorted by `until`
  std::set<uint64_t> unreadable_;
};

}  // namespace mneme::sim
