// Reads a sorted file (format.h).
//
// The top block is always in memory. Index and filter pages are read when they are needed, and stay until the store
// evicts them. Data blocks are not kept, but for a few (sought_blocks.h): the operating system caches them in
// compressed form, and the caller keeps the records that it needs.
//
// Functions that return a Result suspend; the caller holds a shared_ptr of the file. Their errors name the file:
//   kCorrupt      The file is missing, unreadable or damaged. It stays marked (damage()), and the store reports it.
//   kUnsupported  A later release has written it.
//   others        The file could not be opened, for example without permission. A later attempt may succeed.
// An error never means that a key is absent.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/storage/entry.h"
#include "core/storage/file_store.h"
#include "core/storage/format.h"
#include "core/store/recount.h"

namespace mneme::storage {

// An index page, the top block or a filter page.
struct Page {
  struct Block {
    std::string_view last_key;  // Points into `content`.
    BlockPlace place;
  };
  std::string content;
  std::vector<Block> blocks;  // empty in a filter page
  // Four bytes of each key, behind those that all have in common. Searching them takes a quarter of the cache misses.
  std::vector<uint32_t> digits;
  size_t common_bytes = 0;

  void make_digits();
  // Returns the first block that may have the key or greater ones, or blocks.size().
  size_t block_for(std::string_view key) const;
  size_t memory() const { return sizeof(Page) + content.size() + blocks.size() * (sizeof(Block) + sizeof(uint32_t)); }
};

// Memory for reading blocks, which a fiber can use again and again.
struct ReadBuffers {
  std::string stored;
  std::string content;
};

class SortedFile : public std::enable_shared_from_this<SortedFile> {
 public:
  SortedFile(FileStore& store, const FileInfo& info, bool remove_when_unused)  // use FileStore
      : store_(store), info_(info), remove_when_unused_(remove_when_unused) {}
  ~SortedFile();
  SortedFile(const SortedFile&) = delete;
  SortedFile& operator=(const SortedFile&) = delete;

  // Makes a written file readable. `info` has its identity, size and hash.
  Result<void> complete(const FileInfo& info);

  const FileInfo& info() const { return info_; }
  const Footer& footer() const { return footer_; }
  const Page& top() const { return top_; }
  std::string_view last_key() const { return top_.blocks.back().last_key; }
  const Error* damage() const { return damage_ ? &*damage_ : nullptr; }

  // True if a filter page that is in memory proves that the file lacks the key. Does not suspend.
  bool lacks(const FilterProbe& probe);
  // Returns the key's line in the filter, or null if its page is not in memory. Valid until the next suspension or
  // eviction.
  const char* filter_line(const FilterProbe& probe);
  // Returns the only data block that may have the key, or nullopt if there is none or the filter lacks the probe.
  Result<std::optional<BlockPlace>> block_with(std::string_view key, const FilterProbe& probe);
  // The file's entry of a key that begins with kFilteredKey. Its bytes are in `buffers`.
  Result<std::optional<Entry>> find(std::string_view key, const FilterProbe& probe, ReadBuffers& buffers);

  // Reads all bytes and compares their hash with that in info().
  Result<void> verify_bytes();

  // For cursors. With `keep`, the page stays in memory.
  Result<std::shared_ptr<const Page>> index_page(size_t number, bool keep);
  Result<void> read(BlockPlace place, std::string& into);
  const Tuning& tuning() const { return store_.tuning(); }
  SoughtBlocks& sought_blocks() const { return store_.sought_blocks_; }
  // Verifies a data block, whose bytes are `stored`, and returns its entries. They are in `stored` or `buffer`.
  Result<std::string_view> entries_of(std::string_view stored, uint64_t offset, std::string& buffer);
  // Marks the file as damaged, and returns the error. Does not suspend.
  std::unexpected<Error> damaged(std::string_view what);

 private:
  friend Recount;
  friend class FileStore;
  struct PageSlot {
    std::shared_ptr<const Page> page;  // Null if the page is not in memory.
    const char* content = nullptr;     // Points to page->content, which spares a lookup one cache miss.
    bool used = false;                 // The page was used since evict_page() last looked at it.
  };

  Result<void> read_page(BlockPlace place, bool is_index, Page& page);
  Result<std::shared_ptr<const Page>> page(size_t slot, bool keep);
  bool evict_page(size_t slot);  // Returns false, and keeps the page, if it was used lately.

  FileStore& store_;
  FileInfo info_;
  bool remove_when_unused_;
  Footer footer_;
  Page top_;                     // without blocks until the file is complete
  std::vector<PageSlot> pages_;  // the filter pages, then the index pages
  std::optional<Error> damage_;
};

}  // namespace mneme::storage
