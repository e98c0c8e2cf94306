// Cursors read the entries of one run, or of several runs together, in the order of their keys.
//
//   MergeCursor cursor = layers.cursor();
//   TRY(cursor.seek(from));
//   while (cursor.valid()) {
//     use(cursor.entry());        // valid until the cursor moves
//     TRY(cursor.next());
//   }
//
// A cursor over files suspends while it reads. It keeps its files alive, so it sees the same entries however long it is
// used. After an error (sorted_file.h), destroy the cursor.
//
// A job (core/env/workers.h) cannot read. It calls try_next(), and if that returns false, its fiber calls load(). The
// cursor then has no entry until try_next() has succeeded.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/base/error.h"
#include "core/storage/entry.h"

namespace mneme::storage {

// Reads one run. An implementation supplies the run in chunks of encoded entries.
class Cursor {
 public:
  virtual ~Cursor() = default;

  // Moves to the first entry whose key is not less than `key`.
  Result<void> seek(std::string_view key);
  Result<void> next();
  bool try_next() { return (!rest_.empty() && take_entry(rest_, entry_)) || begin_next_chunk(); }
  virtual Result<void> load() { return {}; }
  bool valid() const { return valid_; }  // False at the end.
  const Entry& entry() const { return entry_; }

 protected:
  // Both functions return whole, valid entries, which stay in memory until the next call. An empty view means that the
  // run has no more.
  virtual Result<std::string_view> chunk_with(std::string_view key) = 0;  // The chunk may begin with smaller keys.
  virtual std::optional<std::string_view> next_chunk() = 0;  // Returns nullopt if load() must be called first.

 private:
  void begin_chunk(std::string_view chunk);
  bool begin_next_chunk();

  std::string_view rest_;  // The part of the current chunk after entry_.
  Entry entry_;
  bool valid_ = false;
};

// Reads several runs as one. For each key it returns the entry of the newest run that has one, tombstones included.
class MergeCursor {
 public:
  explicit MergeCursor(std::vector<std::unique_ptr<Cursor>> newest_first) : cursors_(std::move(newest_first)) {}

  Result<void> seek(std::string_view key);
  Result<void> next();
  bool try_next();
  Result<void> load() { return cursors_[tree_[1]]->load(); }
  bool valid() const { return !tree_.empty() && cursors_[tree_[1]]->valid(); }
  const Entry& entry() const { return cursors_[tree_[1]]->entry(); }

 private:
  uint32_t winner(uint32_t a, uint32_t b) const;
  void play_from(uint32_t moved);
  void find_second();
  bool precedes_second() const;

  std::vector<std::unique_ptr<Cursor>> cursors_;
  // A tournament of indexes of cursors_. Node i has the winner of the nodes 2i and 2i + 1; the second half are leaves.
  std::vector<uint32_t> tree_;
  std::string passed_;               // the key that next() skips in older runs
  std::optional<uint32_t> passing_;  // While next() skips that key, the run that had it first.
  // One run often has many keys in a row, such as a collection. These need one comparison each, with the next run.
  // If not null, the cursor with the least key among the others, which is above entry().
  const Cursor* second_ = nullptr;
  uint32_t streak_ = 0;  // The number of consecutive entries from the same run.
};

}  // namespace mneme::storage
