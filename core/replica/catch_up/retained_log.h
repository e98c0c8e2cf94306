// Committed log entries that have left a leader's memory, and that a follower still needs.
//
// They lie in sorted files, under their indexes. No manifest names these files, so each is removed with its last
// reference, or at the next start.
#pragma once

#include <deque>
#include <memory>
#include <span>
#include <vector>

#include "core/raft/types.h"
#include "core/storage/pace.h"
#include "core/storage/sorted_file.h"

namespace mneme::replica {

// Entries without a gap.
struct LogStretch {
  raft::LogPosition after;
  std::vector<raft::Entry> entries;
};

class RetainedLog {
 public:
  bool empty() const { return parts_.empty(); }
  LogIndex last() const { return empty() ? LogIndex() : parts_.back().last; }
  bool has_entry_after(LogIndex index) const {
    return !empty() && parts_.front().after.index <= index && index < last();
  }
  uint64_t file_bytes() const;
  uint64_t bytes_after(LogIndex index) const;  // The size of the entries after `index`, counted in whole files.

  // `stretch` must have at least one entry. Forgets the earlier entries, unless `stretch` follows them. Returns the
  // errors of writing a file. Suspends.
  Result<void> append(const LogStretch& stretch, storage::FileStore& store, GroupId group, storage::Pace pace);
  // Returns one entry or more, of about `max_bytes` in all. Requires has_entry_after(after). Returns the errors of
  // reading a file. Suspends.
  Result<LogStretch> read(LogIndex after, size_t max_bytes) const;
  void forget_through(LogIndex index);
  void clear() { parts_.clear(); }

 private:
  struct Part {
    raft::LogPosition after;
    LogIndex last;
    std::shared_ptr<storage::SortedFile> file;
  };

  std::deque<Part> parts_;  // without gaps, the oldest first
};

}  // namespace mneme::replica
