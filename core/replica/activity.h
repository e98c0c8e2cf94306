// Counts the work of all replicas of a node since its start, for INFO and the metrics. No decision depends on it.
#pragma once

#include <functional>

#include "core/replica/disk/sync_watch.h"

namespace mneme::replica {

struct Activity {
  explicit Activity(const Env& env) : syncs(env) {}

  SyncWatch syncs;
  Histogram checkpoints;
  Histogram compaction_steps;
  uint64_t committed_entries = 0;
  uint64_t elections_won = 0;
  uint64_t leader_changes = 0;  // a replica has learnt of a new leader, which may be itself
  uint64_t installed_snapshots = 0;
  uint64_t catch_up_bytes = 0;      // Bytes sent in snapshots and in the entries that follow them.
  uint64_t replicas_set_aside = 0;  // Replicas that were stopped because they differed from the majority.
  // The log's size on disk. Set when the log is open.
  std::function<uint64_t()> wal_bytes = [] { return uint64_t{0}; };
};

}  // namespace mneme::replica
