// The sorted files of one replica at one moment, as runs from the newest to the oldest; and the same with the runs that
// are still in memory.
//
// The value of a key is that of the newest run with an entry for it. A Version never changes: a flush or a compaction
// makes a new one. So a reader that holds a Version needs no lock, and its files stay.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/storage/cursor.h"
#include "core/storage/memory_run.h"
#include "core/storage/sorted_file.h"

namespace mneme::storage {

// What a manifest says of a run.
struct RunInfo {
  std::string from;
  std::vector<FileInfo> files;

  bool operator==(const RunInfo&) const = default;
};

// Files whose keys do not overlap.
struct Run {
  uint64_t id = 0;   // FileStore::next_run_id(); stays while a compaction shortens or extends the run
  std::string from;  // entries with smaller keys do not belong to the run: a compaction has moved them to an older one
  std::vector<std::shared_ptr<SortedFile>> files;  // in the order of their keys; at least one

  uint64_t entry_bytes() const;
  // Returns the first file that may have the key or greater ones, or files.size().
  size_t file_for(std::string_view key) const;
};

[[nodiscard]] std::unique_ptr<Cursor> cursor_of(Run run);

struct Version {
  std::vector<Run> runs;  // newest first

  // Opens the files. Suspends.
  static Result<std::shared_ptr<const Version>> open(FileStore& store, const std::vector<RunInfo>& runs);
  std::vector<RunInfo> info() const;

  // The two functions take keys that begin with kFilteredKey.
  // True if the filters in memory prove that no file has the key. Does not suspend.
  bool lacks(std::string_view key) const;
  // Returns the value, which is in `buffers`, or nullopt if the key is absent or deleted. Suspends. For the errors, see
  // sorted_file.h.
  Result<std::optional<std::string_view>> find(std::string_view key, ReadBuffers& buffers) const;

  uint64_t entry_bytes() const;
  uint64_t file_bytes() const;
  std::vector<std::shared_ptr<SortedFile>> files() const;
  // The error of a file that was found damaged, or null.
  const Error* damage() const;
};

// All entries of a replica. A copy is a snapshot of them.
struct Layers {
  std::vector<std::shared_ptr<const MemoryRun>> recent;  // oldest first; all are newer than the files
  std::shared_ptr<const Version> files = std::make_shared<const Version>();

  MergeCursor cursor() const;
  // Like Version::find(). The result may also be a view into these layers.
  Result<std::optional<std::string_view>> find(std::string_view key, ReadBuffers& buffers) const;
};

}  // namespace mneme::storage
