// The cluster into which a backup is restored: the marks of its shards (core/kv/stored/restore_mark.h), and whether it
// can take the backup. All functions that get a RemoteCluster suspend, and may return its errors.
#pragma once

#include <set>

#include "core/backup/reader.h"
#include "core/backup/remote.h"

namespace mneme::backup {

// The combined restore state of all shards.
struct TargetState {
  uint64_t keys = 0;
  kv::RestoreMark last;    // The mark of the highest attempt. It is open or loading if it is so on any shard.
  bool has_ended = false;  // True if that attempt has ended on some shard, so it has written everything.
  std::set<std::pair<uint64_t, uint64_t>> open;  // each attempt that is open on some shard, with its backup
};
Result<TargetState> ask_state(RemoteCluster& cluster);

// Succeeds if the cluster is empty, or has nothing but a part of this backup. Fails with kExists if its last restore
// was a complete one of this backup, and otherwise with kRefused.
Result<void> check_target(const TargetState& target, uint64_t backup);

// Fails with kRefused if the chosen, unexpired keys of the backup on Env::disk exceed the cluster's max-data.
Result<void> check_max_data(Env& env, RemoteCluster& cluster, const Catalogue& generation,
                            const std::function<bool(const SavedKey&)>& is_chosen);

// Ends an attempt on the shards where it is open, and keeps their keys.
Result<void> abort_attempt(RemoteCluster& cluster, uint64_t attempt, uint64_t backup);

}  // namespace mneme::backup
