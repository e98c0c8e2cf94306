// What a leader does so that its followers catch up while clients write, and what it knows of their lag.
//
// A checkpoint lets the leader drop entries from memory. It first moves them to a RetainedLog if a follower needs them:
//
//   a follower in a Repair   up to twice the bytes of a snapshot, plus Tuning::retained_log_bytes
//   any other                while the entries are shorter than a snapshot, and the follower was heard within a minute
//
// Raft asks for a snapshot whenever a follower needs an entry that is not in memory. core/transport/snapshots.h then
// sends the retained entries, and the files of the checkpoint only if those do not reach back far enough.
#pragma once

#include <deque>
#include <map>
#include <memory>

#include "core/replica/catch_up/repair.h"
#include "core/replica/catch_up/retained_log.h"
#include "core/replica/replica_part.h"

namespace mneme::replica {

class Followers : private ReplicaPart {
 public:
  explicit Followers(const ReplicaPart& shared) : ReplicaPart(shared) {}

  // Call in each time slice of the replica.
  void review(Instant now);
  void note_written(size_t bytes) {
    for (const auto& [member, repair] : repairs_) repair->note_written(bytes);
  }
  // Call right before a checkpoint at `covered` lets the entries up to `forgotten` leave memory. Suspends. An error
  // must end the node.
  Result<void> retain(LogIndex forgotten, LogIndex covered, uint64_t snapshot_bytes);

  // For transfers, on a leader. The result stays valid if the repair ends.
  std::shared_ptr<Repair> begin_repair(ReplicaId member);
  bool is_retained(LogIndex after) const { return retained_.has_entry_after(after); }
  // The size of the applied entries after `index`, as far as the leader still has them.
  uint64_t bytes_after(LogIndex index) const;
  // Returns committed entries that follow `after`. Fails with kNotFound if the first one is gone. Suspends.
  Result<LogStretch> read(LogIndex after);

  // While a repair needs slower writers, true in about a third of each 100 ms. So clients keep more than half of their
  // rate.
  bool pauses_writers() const;

  // These are for leaders. True if the member lacks few entries, or only those of the last election timeout.
  bool has_caught_up(ReplicaId member) const;
  // True if the member is suspect, is in a repair, or has lacked a committed entry for several election timeouts.
  bool is_behind(ReplicaId member) const;
  const Repair* repair_of(ReplicaId member) const;  // Null if the member is in no repair.
  // True if the member's repair has come no nearer to its end for a long time.
  bool is_stalled(ReplicaId member) const;
  uint64_t retained_bytes() const { return retained_.file_bytes(); }

 private:
  // The commit index at one moment.
  struct Mark {
    Instant at;
    LogIndex commit;
  };
  // Followers need the entries after these indexes. Nullopt if there is no such follower.
  struct Needs {
    std::optional<LogIndex> of_repairs;
    std::optional<LogIndex> of_all;
  };

  void give_up(std::string_view why);  // Drops the retained entries.
  void mark_commit(Instant now);
  bool is_expected(const raft::Progress& follower) const;
  Needs needs() const;
  LogStretch from_memory(LogIndex after, LogIndex last, size_t max_bytes) const;

  Term term_;               // The term in which this replica leads. The other fields belong to that term.
  std::deque<Mark> marks_;  // ascending; only the first is older than the lag at which a follower is behind
  std::map<ReplicaId, std::shared_ptr<Repair>> repairs_;
  RetainedLog retained_;
};

}  // namespace mneme::replica
