// Keeps the target equal to one master of the source.
//
//   follower.open();      // then can_continue() tells whether an earlier import has left its position
//   follower.follow();    // in a fiber; copies all keys unless it can continue, and then replays the master's writes
#pragma once

#include "cmd/store/import/follow/master_link.h"
#include "cmd/store/import/follow/master_watch.h"

namespace mneme::cmd::importing {

class Follower {
 public:
  Follower(const Job& job, const Source& source, const Master& master);

  Result<void> open();
  bool can_continue() const { return !replayer_.position().history.empty(); }
  Result<void> follow();  // Returns only with an error.

  bool has_keys() const { return has_keys_; }
  bool is_linked() const { return is_linked_; }
  bool has_stale_keys() const { return !replayer_.stale().empty(); }
  std::string doubt() const;  // Why the target may lack data although the source is quiet; empty if no reason is known.
  MasterWatch& watch() { return watch_; }

 private:
  Result<void> keep_linked();
  Result<void> link_once();
  Result<void> follow_link(MasterLink& link, fiber::Scope& scope, const ServerState& master);
  Result<void> check_new_copy(const ServerState& master);
  Result<void> copy_snapshot(MasterLink& link);
  Result<void> erase_own_keys();

  const Job& job_;
  const Source& source_;
  Target target_;
  Replayer replayer_;
  MasterWatch watch_;
  bool has_keys_ = false;                    // the target may have keys of this master
  bool has_copied_ = false;                  // The target has all keys of this master.
  bool is_linked_ = false;                   // The target has all keys, and is getting the master's writes.
  std::optional<env::Address> last_master_;  // The master with which this process was last linked.
  bool is_under_sentinel_ = false;
  // The time of a failure since which the import has neither caught up nor completed a copy.
  Instant failed_at_ = kNever;
};

}  // namespace mneme::cmd::importing
