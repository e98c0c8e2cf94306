// Writes sorted files (format.h): FileWriter from entries, FileSink from the bytes of another node's file.
//
//   auto writer = TRY(FileWriter::create(store, group));
//   writer->add(entry);                        // for each entry, at least one, in the order of the keys
//   TRY(writer->write_chunk());                // now and then
//   writer->end();
//   auto file = TRY(writer->finish());         // the content is durable
//   TRY(store.sync_directory());               // now a manifest may name the file
//
// Functions that return a Result suspend. After an error, destroy the writer; the store then removes the file. A job
// (core/env/workers.h) may call the other functions of a FileWriter.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "core/storage/sorted_file.h"

namespace mneme::storage {

// Appends bytes to a new file.
class FileSink {
 public:
  static Result<std::unique_ptr<FileSink>> create(FileStore& store, GroupId group);

  Result<void> write(std::string_view bytes);
  // Makes the bytes durable, and opens them as a file with this identity.
  Result<std::shared_ptr<SortedFile>> finish(uint64_t identity);
  // Frees the descriptor until the next write() or finish(). Does not suspend.
  void close() { handle_.reset(); }

  uint64_t bytes() const { return offset_; }
  uint64_t hash() const { return hash_.value(); }
  uint64_t fresh_identity() const { return file_->info().identity; }  // An identity that no other file has.

 private:
  FileSink(FileStore& store, std::shared_ptr<SortedFile> file) : store_(store), file_(std::move(file)) {}
  Result<void> reopen();

  FileStore& store_;
  std::shared_ptr<SortedFile> file_;
  std::unique_ptr<env::File> handle_;
  FileHash hash_;
  uint64_t offset_ = 0;  // written so far
  uint64_t synced_ = 0;  // written and synced so far
};

class FileWriter {
 public:
  static Result<std::unique_ptr<FileWriter>> create(FileStore& store, GroupId group);

  void add(const Entry& entry);
  bool has_chunk() const { return out_.size() >= tuning_.checkpoint_chunk_bytes; }
  Result<void> write_chunk();  // Does nothing unless has_chunk().
  void end();
  Result<std::shared_ptr<SortedFile>> finish();
  uint64_t entry_bytes() const { return footer_.entry_bytes + block_.size(); }

 private:
  FileWriter(const Tuning& tuning, std::unique_ptr<FileSink> sink) : tuning_(tuning), sink_(std::move(sink)) {}
  // Appends a block to the output, and its entry with this key to `index`.
  void put_indexed(std::string_view content, std::string_view key, std::string& index);
  void end_block(std::string_view key, bool is_last);
  void put_filter();
  uint64_t offset() const { return sink_->bytes() + out_.size(); }

  const Tuning& tuning_;
  std::unique_ptr<FileSink> sink_;
  Footer footer_;
  std::string block_;  // the entries of the next data block, index page and top block
  std::string index_;
  std::string top_;
  size_t last_key_at_ = 0;  // An offset into block_.
  size_t last_key_size_ = 0;
  std::vector<FilterProbe> probes_;
  std::string out_;  // blocks that are not written yet
};

}  // namespace mneme::storage
