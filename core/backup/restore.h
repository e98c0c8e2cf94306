// Restores the backup in the root of Env::disk into a running cluster of any shape.
//
//   verify the backup  ->  ask all shards for their state  ->  BEGIN  ->  keys, scripts, users  ->  END
//
// Keys travel as commands through the logs of their new shards (core/kv/commands/restore/commands.cc). The cluster must
// be empty, or hold an interrupted restore of the same backup, which then begins again. From BEGIN to END, other
// clients get LOADING. That lasts after an interruption, too, until the restore is repeated or aborted.
//
// Keys expire at the same time of day as they would have in the old cluster. A user or a library that the new cluster
// has already stays as it is there.
#pragma once

#include "core/backup/catalogue.h"
#include "core/backup/progress.h"
#include "core/backup/remote.h"

namespace mneme::backup {

struct SendOptions {
  size_t command_bytes = 64 * limits::kKiB;  // a command of this size takes no further field of its collection
  size_t window_bytes = limits::kMiB;  // The size of the commands that are sent, and if need be repeated, together.
  bool accepts_partial = false;        // skip Catalogue::check_complete()
  uint64_t generation = 0;             // 0: the newest
};

struct Restored {
  Catalogue catalogue;
  uint64_t expired_keys = 0;  // Keys of the catalogue that have expired by the wall clock of this machine.
  uint64_t scripts = 0;
  uint64_t users = 0;  // The number of users that were created.
};

// Suspends. Errors: those of restore_target.h, reader.h and remote.h.
Result<Restored> restore(Env& env, const Access& access, const SendOptions& options, const Progress& progress);

struct Aborted {
  bool was_open = false;
  uint64_t keys = 0;  // The number of keys that the cluster has.
};

// Ends any restore that is open, and keeps the keys. Fails with kBusy if another one has begun meanwhile. Suspends.
Result<Aborted> abort_restore(Env& env, const Access& access);

}  // namespace mneme::backup
