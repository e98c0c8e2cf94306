#include "core/storage/version.h"

#include <algorithm>
#include <boost/container/small_vector.hpp>

namespace mneme::storage {

namespace {

class RunCursor final : public Cursor {
 public:
  explicit RunCursor(Run run) : run_(std::move(run)) {}

  Result<void> load() override {
    if (!damage_.empty()) return file().damaged(damage_);
    if (block_ == page_->blocks.size()) {
      if (++page_number_ == file().top().blocks.size()) {
        if (++file_ == run_.files.size()) return {};
        page_number_ = 0;
        read_.offset = UINT64_MAX;
      }
      page_ = TRY(file().index_page(page_number_, false));
      block_ = 0;
    }
    return read_ahead();
  }

 private:
  Result<std::string_view> chunk_with(std::string_view key) override {
    key = std::max<std::string_view>(key, run_.from);
    file_ = run_.file_for(key);
    if (file_ == run_.files.size()) return std::string_view();
    page_number_ = file().top().block_for(key);
    page_ = TRY(file().index_page(page_number_, true));
    block_ = page_->block_for(key);
    read_ = {};
    std::string_view chunk = TRY(first_chunk());
    Entry entry;
    for (std::string_view rest = chunk; take_entry(rest, entry) && entry.key < key;) chunk = rest;
    return chunk.empty() ? load_chunk() : chunk;
  }

  std::optional<std::string_view> next_chunk() override {
    if (file_ == run_.files.size()) return std::string_view();
    if (block_ == page_->blocks.size()) return std::nullopt;
    const BlockPlace place = page_->blocks[block_].place;
    if (place.offset < read_.offset || place.end() > read_.end()) return std::nullopt;
    const std::string_view stored = std::string_view(buffers_.stored).substr(place.offset - read_.offset, place.size);
    const auto entries = open_entries(stored, file().info().identity, place.offset, buffers_.content);
    if (!entries) {
      damage_ = entries.error().message;
      return std::nullopt;
    }
    ++block_;
    return *entries;
  }

  Result<std::string_view> first_chunk() {
    if (block_ == page_->blocks.size()) return load_chunk();
    const uint64_t name = fold(file().info().identity, file().info().number);
    const BlockPlace place = page_->blocks[block_].place;
    sought_ = file().sought_blocks().find(name, place.offset);
    if (sought_) {
      ++block_;
      return *sought_;
    }
    const std::string_view chunk = TRY(load_chunk());
    if (chunk.size() <= 2 * file().tuning().block_bytes) file().sought_blocks().add(name, place.offset, chunk);
    return chunk;
  }

  Result<std::string_view> load_chunk() {
    for (;;) {
      if (const std::optional<std::string_view> chunk = next_chunk()) return *chunk;
      TRY(load());
    }
  }

  // Reads the current block, and some that follow it in the same index page.
  Result<void> read_ahead() {
    const uint64_t max_bytes = std::min(2 * read_.size, file().tuning().read_ahead_bytes);
    const std::vector<Page::Block>& blocks = page_->blocks;
    read_ = blocks[block_].place;
    for (size_t next = block_ + 1; next < blocks.size() && blocks[next].place.end() - read_.offset <= max_bytes; ++next)
      read_.size = blocks[next].place.end() - read_.offset;
    return file().read(read_, buffers_.stored);
  }

  SortedFile& file() const { return *run_.files[file_]; }

  const Run run_;
  size_t file_ = 0;
  size_t page_number_ = 0;
  std::shared_ptr<const Page> page_;
  size_t block_ = 0;  // the next one in page_
  BlockPlace read_;   // the bytes in buffers_.stored
  ReadBuffers buffers_;
  SoughtBlocks::Entries sought_;
  std::string damage_;  // An error that next_chunk() has found, and that load() reports.
};

// Returns the only file of the run that may have the key, or null.
SortedFile* file_with(const Run& run, std::string_view key) {
  if (key < run.from) return nullptr;
  const size_t file = run.file_for(key);
  return file < run.files.size() ? run.files[file].get() : nullptr;
}

}  // namespace

uint64_t Run::entry_bytes() const {
  uint64_t bytes = 0;
  for (const auto& file : files) bytes += file->footer().entry_bytes;
  return bytes;
}

size_t Run::file_for(std::string_view key) const {
  return static_cast<size_t>(std::ranges::lower_bound(files, key, {}, &SortedFile::last_key) - files.begin());
}

std::unique_ptr<Cursor> cursor_of(Run run) { return std::make_unique<RunCursor>(std::move(run)); }

Result<std::shared_ptr<const Version>> Version::open(FileStore& store, const std::vector<RunInfo>& runs) {
  auto version = std::make_shared<Version>();
  for (const RunInfo& info : runs) {
    Run run{.id = store.next_run_id(), .from = info.from};
    for (const FileInfo& file : info.files) run.files.push_back(TRY(store.open_file(file)));
    version->runs.push_back(std::move(run));
  }
  return version;
}

std::vector<RunInfo> Version::info() const {
  std::vector<RunInfo> infos;
  for (const Run& run : runs) {
    infos.push_back({.from = run.from});
    for (const auto& file : run.files) infos.back().files.push_back(file->info());
  }
  return infos;
}

bool Version::lacks(std::string_view key) const {
  const FilterProbe probe(key);
  // Each line is a cache miss. They overlap if no line is tested before all are known.
  boost::container::small_vector<const char*, 16> lines;
  for (const Run& run : runs) {
    SortedFile* file = file_with(run, key);
    if (file == nullptr) continue;
    const char* line = lines.emplace_back(file->filter_line(probe));
    if (line == nullptr) return false;
    __builtin_prefetch(line);
    __builtin_prefetch(line + kFilterLineBytes - 1);
  }
  return std::ranges::none_of(lines, [&](const char* line) { return probe.is_set_in(line); });
}

Result<std::optional<std::string_view>> Version::find(std::string_view key, ReadBuffers& buffers) const {
  const FilterProbe probe(key);
  for (const Run& run : runs) {
    SortedFile* file = file_with(run, key);
    if (file == nullptr) continue;
    const std::optional<Entry> entry = TRY(file->find(key, probe, buffers));
    if (entry) return entry->kind == EntryKind::kValue ? std::optional(entry->value) : std::nullopt;
  }
  return std::nullopt;
}

uint64_t Version::file_bytes() const {
  uint64_t bytes = 0;
  for (const Run& run : runs)
    for (const auto& file : run.files) bytes += file->info().bytes;
  return bytes;
}

uint64_t Version::entry_bytes() const {
  uint64_t bytes = 0;
  for (const Run& run : runs) bytes += run.entry_bytes();
  return bytes;
}

std::vector<std::shared_ptr<SortedFile>> Version::files() const {
  std::vector<std::shared_ptr<SortedFile>> all;
  for (const Run& run : runs) all.insert(all.end(), run.files.begin(), run.files.end());
  return all;
}

const Error* Version::damage() const {
  for (const Run& run : runs)
    for (const auto& file : run.files)
      if (file->damage() != nullptr) return file->damage();
  return nullptr;
}

Result<std::optional<std::string_view>> Layers::find(std::string_view key, ReadBuffers& buffers) const {
  for (auto run = recent.rbegin(); run != recent.rend(); ++run) {
    Entry entry;
    for (std::string_view rest = (*run)->from(key); take_entry(rest, entry) && entry.key <= key;)
      if (entry.key == key) return entry.kind == EntryKind::kValue ? std::optional(entry.value) : std::nullopt;
  }
  return files->find(key, buffers);
}

MergeCursor Layers::cursor() const {
  std::vector<std::unique_ptr<Cursor>> cursors;
  cursors.reserve(recent.size() + files->runs.size());
  for (auto run = recent.rbegin(); run != recent.rend(); ++run) cursors.push_back(cursor_of(*run));
  for (const Run& run : files->runs) cursors.push_back(cursor_of(run));
  return MergeCursor(std::move(cursors));
}

}  // namespace mneme::storage
