// Leaves out the commands of log entries that no replica can apply (core/replica/replay_guard.h).
//
// The entry keeps its place and its time. Only the batches of clients are emptied, because other entries change the
// members and slots of shards, and the rest of the cluster depends on that.
#pragma once

#include <optional>

#include "core/kv/entries/staging.h"
#include "core/node/recover/report.h"
#include "core/raft/types.h"

namespace mneme::node::recover {

// Returns the entry without its commands, or nullopt if it is not a client's batch.
std::optional<raft::Entry> without_commands(const raft::Entry& entry);

// Lists the commands of skipped entries. Needs each entry of the log, because a long batch begins in earlier ones.
class DropList {
 public:
  explicit DropList(GroupId group) : group_(group) {}

  void add(const raft::Entry& entry, bool is_skipped);
  const std::vector<DroppedCommand>& commands() const { return commands_; }

 private:
  GroupId group_;
  kv::StagedBatch staged_;
  std::vector<DroppedCommand> commands_;
};

}  // namespace mneme::node::recover
