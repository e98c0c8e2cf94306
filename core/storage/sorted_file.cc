#include "core/storage/sorted_file.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/store/probes.h"

namespace mneme::storage {

namespace {
uint32_t digits_of(std::string_view key, size_t from) {
  uint32_t digits = 0;
  for (size_t at = from; at < from + sizeof digits; ++at)
    digits = digits << 8 | (at < key.size() ? static_cast<uint8_t>(key[at]) : 0);
  return digits;
}
}  // namespace

void Page::make_digits() {
  if (blocks.empty()) return;
  const std::string_view first = blocks.front().last_key;
  common_bytes = static_cast<size_t>(std::ranges::mismatch(first, blocks.back().last_key).in1 - first.begin());
  digits.reserve(blocks.size());
  for (const Block& block : blocks) digits.push_back(digits_of(block.last_key, common_bytes));
}

size_t Page::block_for(std::string_view key) const {
  if (blocks.empty()) return 0;
  if (const int order = key.substr(0, common_bytes).compare(blocks.front().last_key.substr(0, common_bytes)))
    return order < 0 ? 0 : blocks.size();
  const auto equal = std::ranges::equal_range(digits, digits_of(key, common_bytes));
  const auto first = blocks.begin() + (equal.begin() - digits.begin());
  return static_cast<size_t>(std::ranges::lower_bound(first, first + std::ssize(equal), key, {}, &Block::last_key) -
                             blocks.begin());
}

SortedFile::~SortedFile() {
  if (!pages_.empty()) {
    store_.page_bytes_ -= top_.memory();
    --store_.counts_.files;
    store_.counts_.bytes -= info_.bytes;
  }
  for (const PageSlot& slot : pages_) store_.page_bytes_ -= slot.page ? slot.page->memory() : 0;
  store_.forget(info_, remove_when_unused_);
}

// `what` is empty if the file is missing.
std::unexpected<Error> SortedFile::damaged(std::string_view what) {
  if (!damage_) {
    damage_ = Error{ErrorCode::kCorrupt, what.empty() ? fmt::format("{} is missing", info_.path())
                                                      : fmt::format("{} is damaged: {}", info_.path(), what)};
    store_.reached(Probe::damaged_file_found);
    if (store_.options_.on_damage) store_.options_.on_damage();
  }
  return std::unexpected(*damage_);
}

Result<void> SortedFile::read(BlockPlace place, std::string& into) {
  if (place.offset > info_.bytes || place.size > info_.bytes - place.offset)
    return damaged(fmt::format("the block at byte {} lies behind its end", place.offset));
  into.resize(place.size);
  auto done = store_.read(info_, place.offset, {reinterpret_cast<uint8_t*>(into.data()), into.size()});
  if (done) return {};
  const Error& error = done.error();
  if (error.code == ErrorCode::kNotFound) return damaged({});
  if (error.code == ErrorCode::kIo || error.code == ErrorCode::kCorrupt) return damaged(error.message);
  return done;
}

Result<void> SortedFile::verify_bytes() {
  FileHash hash;
  std::string bytes;
  for (uint64_t offset = 0; offset < info_.bytes; offset += bytes.size()) {
    TRY(read({offset, std::min<uint64_t>(info_.bytes - offset, tuning().checkpoint_chunk_bytes)}, bytes));
    hash.add(bytes);
  }
  if (hash.value() != info_.hash) return damaged("its bytes do not match the hash in its manifest");
  return {};
}

Result<void> SortedFile::read_page(BlockPlace place, bool is_index, Page& page) {
  ReadBuffers buffers;
  TRY(read(place, buffers.stored));
  const auto content = open_block(buffers.stored, info_.identity, place.offset, buffers.content);
  if (!content) return damaged(content.error().message);
  page.content = *content;
  bool valid = is_index || content->size() + kBlockTrailerBytes == place.size;
  for (std::string_view rest = page.content; is_index && valid && !rest.empty();) {
    Entry entry;
    BlockPlace block;
    valid = take_entry(rest, entry) && take_varint(entry.value, block.offset) && take_varint(entry.value, block.size) &&
            block.offset < place.offset && block.size <= place.offset - block.offset &&
            (page.blocks.empty() || page.blocks.back().place.end() <= block.offset);
    page.blocks.push_back({entry.key, block});
  }
  if (!valid) return damaged(fmt::format("the page at byte {} is malformed", place.offset));
  page.blocks.shrink_to_fit();
  page.make_digits();
  return {};
}

Result<void> SortedFile::complete(const FileInfo& info) {
  info_ = info;
  if (info_.bytes < kFooterBytes) return damaged("it is shorter than a footer");
  std::string bytes;
  TRY(read({info_.bytes - kFooterBytes, kFooterBytes}, bytes));
  const auto footer = Footer::decode(bytes, info_.bytes);
  if (!footer && footer.error().code == ErrorCode::kCorrupt) return damaged(footer.error().message);
  if (!footer) return fail(footer.error().code, fmt::format("{}: {}", info_.path(), footer.error().message));
  if (footer->identity != info_.identity) return damaged("it is another file than its manifest names");
  footer_ = *footer;
  TRY(read_page({footer_.top_offset, info_.bytes - kFooterBytes - footer_.top_offset}, true, top_));
  pages_.resize(footer_.filter_pages() + top_.blocks.size());
  store_.page_bytes_ += top_.memory();
  ++store_.counts_.files;
  store_.counts_.bytes += info_.bytes;
  if (remove_when_unused_) store_.counts_.written_bytes += info_.bytes;
  return {};
}

Result<std::shared_ptr<const Page>> SortedFile::page(size_t slot, bool keep) {
  if (pages_[slot].page) {
    pages_[slot].used = true;
    return pages_[slot].page;
  }
  const bool is_index = slot >= footer_.filter_pages();
  auto read = std::make_shared<Page>();
  TRY(read_page(is_index ? top_.blocks[slot - footer_.filter_pages()].place : footer_.filter_page(slot), is_index,
                *read));
  if (keep && !pages_[slot].page) {  // another fiber may have read the page meanwhile
    pages_[slot] = {read, read->content.data(), true};
    store_.page_bytes_ += read->memory();
    store_.pages_.push_back({info_.number, slot});
    store_.evict_pages(store_.options_.max_page_bytes);
  }
  return read;
}

Result<std::shared_ptr<const Page>> SortedFile::index_page(size_t number, bool keep) {
  return page(footer_.filter_pages() + number, keep);
}

bool SortedFile::evict_page(size_t slot) {
  if (pages_[slot].used) {
    pages_[slot].used = false;
    return false;
  }
  store_.page_bytes_ -= std::exchange(pages_[slot], {}).page->memory();
  return true;
}

const char* SortedFile::filter_line(const FilterProbe& probe) {
  static constexpr char kEmptyLine[kFilterLineBytes] = {};
  if (footer_.filter_lines == 0) return kEmptyLine;
  const uint64_t line = probe.line(footer_.filter_lines);
  PageSlot& slot = pages_[line / kFilterPageLines];
  if (!slot.page) return nullptr;
  slot.used = true;
  return slot.content + line % kFilterPageLines * kFilterLineBytes;
}

bool SortedFile::lacks(const FilterProbe& probe) {
  const char* line = filter_line(probe);
  return line != nullptr && !probe.is_set_in(line);
}

Result<std::string_view> SortedFile::entries_of(std::string_view stored, uint64_t offset, std::string& buffer) {
  auto content = open_entries(stored, info_.identity, offset, buffer);
  if (!content) return damaged(content.error().message);
  return content;
}

Result<std::optional<BlockPlace>> SortedFile::block_with(std::string_view key, const FilterProbe& probe) {
  if (lacks(probe)) return std::nullopt;
  const size_t page_number = top_.block_for(key);
  if (page_number == top_.blocks.size()) return std::nullopt;
  const uint64_t line = probe.line(footer_.filter_lines);
  const std::shared_ptr<const Page> filter = TRY(page(line / kFilterPageLines, true));
  if (!probe.is_set_in(filter->content.data() + line % kFilterPageLines * kFilterLineBytes)) return std::nullopt;

  const std::shared_ptr<const Page> index = TRY(index_page(page_number, true));
  const size_t block = index->block_for(key);
  if (block == index->blocks.size()) return damaged("an index page does not fit the top block");
  return index->blocks[block].place;
}

Result<std::optional<Entry>> SortedFile::find(std::string_view key, const FilterProbe& probe, ReadBuffers& buffers) {
  const std::optional<BlockPlace> place = TRY(block_with(key, probe));
  if (!place) return std::nullopt;
  TRY(read(*place, buffers.stored));
  std::string_view rest = TRY(entries_of(buffers.stored, place->offset, buffers.content));
  for (Entry entry; take_entry(rest, entry);)
    if (const int order = entry.key.compare(key); order >= 0) return order == 0 ? std::optional(entry) : std::nullopt;
  return std::nullopt;
}

}  // namespace mneme::storage
