// Keeps the target equal to one master of the source, and measures how far it lags.
//
//   follower.open();      // then can_continue() tells whether an earlier import has left its position
//   follower.follow();    // in a fiber; copies all keys unless it can continue, and then replays the master's writes
//   follower.watch();     // in another fiber
#pragma once

#include <deque>

#include "cmd/store/import/job.h"
#include "cmd/store/import/master_link.h"
#include "cmd/store/import/source.h"

namespace mneme::cmd::importing {

class Follower {
 public:
  Follower(const Job& job, const Source& source, const Master& master);

  Result<void> open();
  bool can_continue() const { return !replayer_.position().history.empty(); }
  Result<void> follow();  // returns only an error
  void watch();           // until it is cancelled
  // Finds the master again, which a failover may have changed. kRefused: its slots have changed.
  Result<void> find_master();

  bool is_linked() const { return is_linked_; }
  bool follows_replica() const { return follows_replica_; }
  // The target has all that the master had at this time.
  std::optional<Instant> current_at() const { return current_at_; }
  Instant last_write_at() const { return last_write_at_; }  // of a client

 private:
  Result<void> follow_link(MasterLink& link, fiber::Scope& scope);
  Result<void> copy_snapshot(MasterLink& link);
  Result<void> sample_offsets();
  void note_progress();

  const Job& job_;
  const Source& source_;
  Master master_;
  Target target_;
  Replayer replayer_;
  bool has_copied_ = false;
  bool has_begun_copy_ = false;
  bool is_linked_ = false;  // and past the first copy
  bool follows_replica_ = false;
  std::string source_changes_;
  Instant gives_up_at_ = kNever;
  std::deque<std::pair<Instant, int64_t>> samples_;  // of the master's offset, which are not applied yet
  std::optional<Instant> current_at_;
  Instant last_write_at_;
};

}  // namespace mneme::cmd::importing
