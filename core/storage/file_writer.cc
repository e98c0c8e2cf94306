#include "core/storage/file_writer.h"

#include <algorithm>

namespace mneme::storage {

namespace {
// A buffer that one long entry has made larger is freed.
size_t kept_buffer_bytes(const Tuning& tuning) {
  return 4 * std::max<size_t>(tuning.writeback_bytes, tuning.block_bytes);
}
}  // namespace

Result<std::unique_ptr<FileSink>> FileSink::create(FileStore& store, GroupId group) {
  std::unique_ptr<FileSink> sink(new FileSink(store, TRY(store.new_file(group))));
  sink->handle_ = TRY(store.disk().open(sink->file_->info().path(), env::OpenMode::kCreate));
  return sink;
}

Result<void> FileSink::reopen() {
  if (!handle_) handle_ = TRY(store_.disk().open(file_->info().path(), env::OpenMode::kReadWrite));
  return {};
}

Result<void> FileSink::write(std::string_view bytes) {
  TRY(reopen());
  TRY(handle_->write(offset_, as_bytes(bytes)));
  hash_.add(bytes);
  offset_ += bytes.size();
  if (offset_ - synced_ < store_.tuning().writeback_bytes) return {};
  synced_ = offset_;
  return handle_->sync();
}

Result<std::shared_ptr<SortedFile>> FileSink::finish(uint64_t identity) {
  TRY(reopen());
  TRY(handle_->sync());
  close();
  FileInfo info = file_->info();
  info.identity = identity;
  info.bytes = offset_;
  info.hash = hash();
  TRY(file_->complete(info));
  return file_;
}

Result<std::unique_ptr<FileWriter>> FileWriter::create(FileStore& store, GroupId group) {
  std::unique_ptr<FileWriter> writer(new FileWriter(store.tuning(), TRY(FileSink::create(store, group))));
  writer->footer_.identity = writer->sink_->fresh_identity();
  return writer;
}

void FileWriter::put_indexed(std::string_view content, std::string_view key, std::string& index) {
  const uint64_t at = offset();
  append_block(out_, content, footer_.identity, at, true);
  std::string place;
  append_varint(place, at);
  append_varint(place, offset() - at);
  append_entry(index, {key, place});
}

// The top block is always in memory, and has a key of each page. So pages grow with their keys; otherwise it would be
// as large as the data if long keys differ only at their ends.
void FileWriter::end_block(std::string_view key, bool is_last) {
  constexpr size_t kLongKeyBytes = 64;
  footer_.entry_bytes += block_.size();
  put_indexed(block_, key, index_);
  if (is_last || index_.size() >= tuning_.block_bytes * (1 + key.size() / kLongKeyBytes)) {
    put_indexed(index_, key, top_);
    index_.clear();
  }
  reuse(block_, kept_buffer_bytes(tuning_));
}

void FileWriter::add(const Entry& entry) {
  // A large entry gets a block of its own, so that reading its neighbours stays cheap.
  if (!block_.empty() && block_.size() + entry.key.size() + entry.value.size() > tuning_.block_bytes) {
    const std::string_view last = std::string_view(block_).substr(last_key_at_, last_key_size_);
    CHECK(last < entry.key);
    // The shortest key between the two blocks.
    const auto common = static_cast<size_t>(std::ranges::mismatch(last, entry.key).in1 - last.begin());
    end_block(common + 1 < entry.key.size() ? entry.key.substr(0, common + 1) : last, false);
  }
  append_entry(block_, entry);
  last_key_size_ = entry.key.size();
  last_key_at_ = block_.size() - entry.value.size() - entry.key.size();
  ++footer_.entries;
  if (entry.key.starts_with(kFilteredKey)) probes_.emplace_back(entry.key);
  if (const std::string_view prefix = prefix_of_part(entry); !prefix.empty())
    if (const FilterProbe probe(prefix); probes_.empty() || probes_.back() != probe) probes_.push_back(probe);
}

Result<void> FileWriter::write_chunk() {
  if (!has_chunk()) return {};
  TRY(sink_->write(out_));
  reuse(out_, kept_buffer_bytes(tuning_));
  return {};
}

void FileWriter::put_filter() {
  constexpr size_t kPageBytes = kFilterPageLines * kFilterLineBytes;
  footer_.filter_offset = offset();
  const std::string filter = make_filter(probes_, tuning_.filter_bits);
  footer_.filter_lines = filter.size() / kFilterLineBytes;
  for (size_t at = 0; at < filter.size(); at += kPageBytes)
    append_block(out_, std::string_view(filter).substr(at, kPageBytes), footer_.identity, offset(), false);
}

void FileWriter::end() {
  CHECK(!block_.empty());
  end_block(std::string_view(block_).substr(last_key_at_, last_key_size_), true);
  put_filter();
  footer_.top_offset = offset();
  append_block(out_, top_, footer_.identity, footer_.top_offset, true);
  footer_.encode(out_);
}

Result<std::shared_ptr<SortedFile>> FileWriter::finish() {
  TRY(sink_->write(out_));
  return sink_->finish(footer_.identity);
}

}  // namespace mneme::storage
