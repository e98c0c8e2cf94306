// Copies the old shards for which this node is the source into the staged shards, while clients go on writing.
//
// The first pass goes through all keys, each time with a new snapshot, so it pins no files for long. From its beginning
// the replica notes which keys change (core/kv/table/changed_keys.h). Each further pass copies those keys as they are
// then, or only the changed fields of a large value. A pass that begins when all old shards are sealed is the last.
//
// The notes are only in memory. So the copy fails if the node restarts, if its replica is replaced, or if a command
// changes all keys at once. The next attempt then has fresh groups.
#pragma once

#include <deque>
#include <map>
#include <memory>

#include "core/kv/table/changed_keys.h"
#include "core/service/upkeep/reshard/copy_status.h"
#include "core/service/upkeep/reshard/staged_writer.h"

namespace mneme::node {

class ShardCopier {
 public:
  // The node's map has staged shards. All references outlive this object, which keeps `status` up to date.
  ShardCopier(const LocalNode& local, ShardCalls& calls, CopyStatus& status);

  // Suspends until the last pass has ended, or the attempt has.
  void run();
  size_t bytes() const;  // The memory of the notes about changed keys.

 private:
  struct Source {
    GroupId group;
    std::shared_ptr<kv::ChangedKeys> changed;  // Null until the source's first pass has begun.
    SourceClock clock;
    uint64_t last_ordered = 0;    // CommandOrder::last() when the first pass began.
    uint64_t scripts_digest = 0;  // The digest of the scripts when they were last copied.
    std::map<std::string, std::shared_ptr<const std::string>> loaded;  // its scripts and libraries at that time
  };

  Result<void> copy_all();
  Result<void> attach(Source& source);
  // Returns the state between two entries, which is valid until the caller suspends. Suspends while the replica is
  // busy.
  Result<kv::GroupState*> state_of(const Source& source);
  Result<void> copy_keys(Source& source);
  Result<void> copy_changes();
  Result<void> copy_changed_keys(Source& source);
  Result<void> copy_edits(const Source& source, kv::ChangedKeys::Changes& changes);
  Result<void> note_expired_keys(const Source& source);
  Result<void> copy_from_runs(const Source& source, const kv::ChangedKeys::Names& names);
  Result<void> copy_key(const Source& source, const CopiedKey& key, int64_t log_time_ms);
  Result<void> copy_scripts(Source& source);
  Result<void> flush();
  Result<bool> are_all_sealed();
  Result<void> gather_remainder();

  const LocalNode& local_;
  CopyStatus& status_;
  const uint64_t attempt_;
  const size_t max_changed_bytes_;
  StagedWriter writer_;
  std::deque<Source> sources_;
  GroupId source_of_libraries_;
  std::map<std::string, bool> sent_scripts_;  // Maps a script's name to whether it was sent as loaded.
  std::multimap<size_t, std::string, std::greater<>> largest_keys_;  // The largest keys of this pass, by size.
};

}  // namespace mneme::node
