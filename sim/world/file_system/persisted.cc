#include "sim/world/file_system/persisted.h"

#include <algorithm>

namespace mneme::sim {

void Persisted::add_range(const FileContent& content, FileRange range, uint64_t operations) {
  if (range.is_all()) {
    all_pages_ = std::max(all_pages_, operations);
    std::erase_if(pages_, [&](const auto& page) { return page.second <= all_pages_; });
    return add_size(operations);
  }
  const PageRange wanted(range);
  for (uint64_t number = content.synced_operations(); number < operations; ++number) {
    const FileContent::Operation& operation = content.unsynced()[number - content.synced_operations()];
    if (!operation.is_write()) {
      add_size(number + 1);
      continue;
    }
    PageRange pages(operation);
    pages.first = std::max(pages.first, wanted.first);
    pages.end = std::min(pages.end, wanted.end);
    add_pages(pages, operations);
    if (operation.new_size == operation.old_size || operation.old_size / FileContent::kPage >= wanted.end) continue;
    // The first step of a write beyond the range's end is needed too, because that step has made the hole in the range.
    const uint64_t first_grown = operation.growth_begin() / FileContent::kPage;
    add_size(number, std::max(pages.end, first_grown + 1) - first_grown);
  }
}

void Persisted::add_pages(PageRange pages, uint64_t operations) {
  for (uint64_t page = pages.first; page < pages.end; ++page) pages_[page] = std::max(pages_[page], operations);
}

uint64_t Persisted::operations_of(uint64_t page) const {
  const auto found = pages_.find(page);
  return found == pages_.end() ? all_pages_ : std::max(all_pages_, found->second);
}

uint64_t Persisted::size_version(const FileContent& content) const {
  auto [operations, version] = size_;
  if (operations < content.synced_operations()) return 0;
  for (const FileContent::Operation& operation : content.unsynced().first(operations - content.synced_operations()))
    version += operation.size_steps();
  return version;
}

uint64_t Persisted::sector_version(uint64_t sector, std::span<const uint64_t> writes) const {
  return static_cast<uint64_t>(std::ranges::lower_bound(writes, operations_of(page_of_sector(sector))) -
                               writes.begin());
}

uint64_t Persisted::whole_operations(const FileContent& content) const {
  uint64_t number = content.synced_operations();
  for (const FileContent::Operation& operation : content.unsynced()) {
    if (operation.size_steps() > 0 && size_ < std::pair(number, operation.size_steps())) break;
    const PageRange pages(operation);
    for (uint64_t page = pages.first; page < pages.end; ++page)
      if (operations_of(page) <= number) return number;
    ++number;
  }
  return number;
}

}  // namespace mneme::sim
