// Takes a backup of a running cluster.
//
// While a slot is missing, a replica that has the slot makes a checkpoint (core/service/admin/backup_commands.cc). The
// checkpoint itself says which slots it covers, so shards may split and move meanwhile. With several shards, the
// cluster then pauses its writes while each replica makes another checkpoint, which has little left to write. So all
// shards are saved at one moment, with every write that was acknowledged before the backup began.
#pragma once

#include "core/backup/destination.h"
#include "core/backup/progress.h"
#include "core/backup/remote.h"

namespace mneme::backup {

struct CopyOptions {
  uint64_t bytes_per_second = 0;             // 0: no limit
  uint64_t chunk_bytes = 64 * limits::kKiB;  // A node reads this much from the page cache without another thread.
  // The number of generations to keep. With 0, the place's own rule applies, or they are kept by their age.
  uint32_t keep = 0;
  bool tells_cluster = true;  // Tell the cluster that it has a new backup.
  int64_t keep_for_ms = 0;  // Keeps generations by their age, instead of `keep`. With 0, the place's own rule applies.
  // True if this backup is one of a series. A place that has neither `keep` nor `keep_for_ms` then stores
  // kDefaultKeepForMs, so that it refuses `keep` later.
  bool is_frequent = false;
  bool trusts_last_generation = false;  // see Destination
};

struct Taken {
  Catalogue catalogue;
  uint64_t copied_files = 0;  // the folder had the others
  uint64_t copied_bytes = 0;
  Duration paused{0};               // How long the cluster's writes were paused for the checkpoints that were copied.
  std::vector<env::Address> nodes;  // for the next backup, should Access::node fail
};

// Suspends. If the place is full, removes the generations that the new backup would drop, and tries again. Fails with
// kInvalid if the folder has a backup of another cluster, or keeps its generations by another rule, and with kBusy if a
// restore or an import into the cluster has not ended. Also returns the errors of folder.h and remote.h.
Result<Taken> take(Env& env, const Access& access, const CopyOptions& options, const Progress& progress,
                   Destination& to);
// Takes the backup into the root of Env::disk.
Result<Taken> take(Env& env, const Access& access, const CopyOptions& options, const Progress& progress);

}  // namespace mneme::backup
