// The parts of a file's unsynced operations that survive every power loss.
//
// FileContent::sync() makes operations durable only whole and in their order. But a sync of a range, or a commit of the
// journal, persists single pages or only the size. So Persisted keeps a lower bound for each page and for the size:
//
//   operation 0: write to page 0      operation 1: write to page 16, with O_DSYNC
//   operations_of(0) == 0             operations_of(16) == 2                        whole_operations() == 0
#pragma once

#include <cstdint>
#include <map>
#include <span>
#include <utility>

#include "sim/world/disk_state.h"

namespace mneme::sim {

// The pages [first, end) that a range touches.
struct PageRange {
  explicit PageRange(FileRange bytes)
      : first(bytes.begin / FileContent::kPage),
        end(bytes.end / FileContent::kPage + (bytes.end % FileContent::kPage != 0 ? 1 : 0)) {}
  explicit PageRange(const FileContent::Operation& write) : PageRange(FileRange{write.begin, write.end}) {}
  uint64_t first;
  uint64_t end;
};

constexpr uint64_t page_of_sector(uint64_t sector) { return sector * kSector / FileContent::kPage; }

class Persisted {
 public:
  // Adds the pages of the range as the first `operations` operations left them, and a size that includes these pages.
  void add_range(const FileContent& content, FileRange range, uint64_t operations);
  void add_pages(PageRange pages, uint64_t operations);
  // Adds the size after the first `operations` operations and `steps` of the next one (Operation::size_steps()).
  void add_size(uint64_t operations, uint64_t steps = 0) { size_ = std::max(size_, {operations, steps}); }

  // Returns n such that the page has at least the content that the first n operations left.
  uint64_t operations_of(uint64_t page) const;
  // The lowest choices that FileContent::settle_writes() may get.
  uint64_t size_version(const FileContent& content) const;
  uint64_t sector_version(uint64_t sector, std::span<const uint64_t> writes) const;
  // How many operations are persisted in every part, for FileContent::sync().
  uint64_t whole_operations(const FileContent& content) const;

 private:
  uint64_t all_pages_ = 0;              // A lower bound of operations_of() for every page.
  std::map<uint64_t, uint64_t> pages_;  // Further lower bounds, keyed by page.
  std::pair<uint64_t, uint64_t> size_;  // see add_size()
};

}  // namespace mneme::sim
