// Checks that what a store node keeps on disk, in memory and in queues stays bounded, however long the run.
//
// The bounds follow from the options. A finding names the node, the figure and its bound:
//   disk growth    bytes of the write-ahead log's files, and the number of a group's checkpoint files
//   memory growth  bytes of applied entries that a replica keeps in memory beyond those that keep_entries allows
//   queue growth   entries that a follower has accepted and not yet stored
//
// Why there are bounds: a checkpoint begins when `checkpoint` bytes have been applied since the last one began. When it
// is complete, the log before it and all other checkpoints are removed. So a few spans of the log exist at a time, each
// of `checkpoint` bytes or of what was applied while a checkpoint was written, which takes long on a slow disk. A
// leader has at most max_inflight messages of max_append bytes on their way to a follower. These bounds allow for a
// slow disk, so they are wide. claims/recount.h and claims/flow.h have the exact ones, which do not depend on time.
//
// Files of a group of which the node has no replica any more are not counted. They must be gone when the run settles
// (KvProgress::unsettled()). Checks cause no events, so they do not change a run.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "core/raft/types.h"
#include "sim/store/oracles/oracle.h"
#include "sim/store/plan/options.h"

namespace mneme::sim {

class KvGrowth {
 public:
  // `largest_planned`: bytes of the largest value, which in a written plan may exceed what the options draw.
  explicit KvGrowth(const Options& options, uint64_t largest_planned = 0);

  // A replica has applied the entry. Only the first replica at each index counts.
  void applied(GroupId group, const raft::Entry& entry);
  // `log_bytes`: the size of all files of the node's write-ahead log.
  std::optional<Finding> check_log(uint64_t node, uint64_t log_bytes) const;
  // `files`: the number of the group's checkpoint files on the node. `replica`: null if the node's replica has not
  // started.
  std::optional<Finding> check(uint64_t node, GroupId group, uint64_t files, const raft::View* replica);
  // `errors`: all that the node's disk has reported so far. A high rate means that the node retries without a pause.
  std::optional<Finding> check_errors(uint64_t node, uint64_t errors, WorldTime now);

 private:
  uint64_t bytes_upto(GroupId group, LogIndex index) const;

  uint64_t keep_entries_;                           // KvOption::keep_entries; the next four are bounds
  uint64_t span_bytes_;                             // applied since the last checkpoint that is complete
  uint64_t log_bytes_;                              // the write-ahead log's share for one group
  uint64_t checkpoint_files_;                       // checkpoint files of one group
  uint64_t unstored_;                               // entries that a follower has not stored
  std::map<GroupId, std::vector<uint64_t>> bytes_;  // by index - 1: bytes applied up to there, as a replica counts them
  std::map<uint64_t, std::pair<uint64_t, WorldTime>> errors_;  // by node: the last arguments of check_errors()
  std::map<std::pair<uint64_t, GroupId>, LogIndex> proposed_;  // the last entry of each replica when it last led
};

}  // namespace mneme::sim
