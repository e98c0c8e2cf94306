// Makes a new cluster from the surviving data directories of a cluster that has lost its majority
// (docs/store/RECOVERY.md).
//
//   1. Read. Each replica is rebuilt in memory from its checkpoint and all of its log (survivor.h).
//   2. Plan. Each slot goes to the most advanced replica that has it (plan.h). A dry run ends here.
//   3. Prepare. Each chosen replica becomes the only voter of its shard, and is flushed to new sorted files
//      (prepare.h). No manifest names these files yet, so the directories still belong to the old cluster.
//   4. Commit. Each directory gets a journal with its new identity, shard map and manifests (journal.h).
//   5. Switch. When all have their journal, each directory's log and checkpoints are replaced as the journal says.
//
// After an error or a crash, call recover_cluster() again with the same directories. If step 4 was completed, the call
// continues with step 5 and returns the stored report. Otherwise no old file has changed, and it starts again.
#pragma once

#include <functional>
#include <set>
#include <string>
#include <vector>

#include "core/env/env.h"
#include "core/node/recover/report.h"
#include "core/store/limits.h"

namespace mneme::node::recover {

struct DataDirectory {
  std::string name;  // for messages
  Env env;           // the directory is the root of its disk
};

using ShowProgress = std::function<void(std::string_view)>;

using EntryName = std::pair<GroupId, LogIndex>;

struct Options {
  bool dry_run = false;                          // neither writes nor locks anything
  std::set<GroupId> accepted_losses;             // shards without a survivor that start again without keys
  std::set<EntryName> skipped;                   // entries whose commands are left out (skip.h)
  size_t segment_bytes = limits::kSegmentBytes;  // The size of the first segment of the new logs.
  ShowProgress progress = [](std::string_view) {};
};

// `directories` must not be empty. Suspends. The first five errors occur before any change:
//
//   kInvalid       the directories are not those of different members of one cluster, a loss names no shard, or
//                  no survivor has a client's batch that is to be skipped
//   kBusy          a process uses a directory
//   kRefused       the only replica of a shard is damaged, and its loss was not accepted
//   kUnsupported   a directory has another format
//   kCorrupt       an identity, a whole log, a journal, or every copy of the shard map is damaged
//   kNoSpace, kIo  the call may be repeated
Result<Report> recover_cluster(const std::vector<DataDirectory>& directories, const Options& options);

}  // namespace mneme::node::recover
