// Observes one master of the source: where it is, how far it has come, and whether its silence can be trusted.
//
//   watch.sample();   // once, before the import becomes a replica
//   watch.run();      // in a fiber
//
// A switch is safe only if the master is silent because its writers have stopped. During a failover, or after its slots
// have moved, a master is silent too. All functions that return a Result suspend.
#pragma once

#include <deque>

#include "cmd/store/import/job.h"
#include "cmd/store/import/replica/marker.h"
#include "cmd/store/import/source.h"

namespace mneme::cmd::importing {

class MasterWatch {
 public:
  // `applied` is the position of the import. Both `applied` and `peers` must outlive the watch.
  MasterWatch(const Job& job, const Source& source, Master master, const Position& applied,
              std::vector<env::Address>& peers);

  // These three can fail with slots_have_moved(). run() fails with no other error.
  Result<void> sample();
  Result<void> run();
  Result<void> find_master();  // Call after a broken link, because a failover may have changed the master.
  void look_for_rivals();      // Looks for peers that have become masters, too. run() repeats this. Suspends.

  const Master& master() const { return master_; }
  const ServerState& state() const { return state_; }  // The state at the last sample.
  // Why the import must not be a replica now; empty if it may be one.
  const std::string& blocker() const { return blocker_; }
  // Why the source may have writes that this master does not show; empty if no reason is known.
  std::string doubt() const;

  void note_progress(bool has_client_write);  // Call when `applied` has changed.
  // The import has replayed all that the master had at this time.
  std::optional<Instant> current_at() const { return current_at_; }
  // The time of the last write of a client, or the last time at which doubt() was not empty.
  Instant quiet_since() const { return quiet_since_; }
  // Counts the writes of clients that the import has not replayed, or 0 if the master does not answer. Suspends.
  uint64_t count_late_changes() const;

 private:
  Result<void> sample(Connection& server);
  Result<void> keep_sampling();
  Result<std::string> find_blocker(Connection& server) const;
  void remember(const env::Address& peer);
  Result<ServerState> probe(const env::Address& address) const;
  env::Address find_successor();

  const Job& job_;
  const Source& source_;
  Master master_;
  const Position& applied_;
  ServerState state_;
  std::optional<bool> began_on_replica_;
  std::vector<env::Address>& peers_;  // masters and replicas of this data that the watch has seen, the latest first
  std::string failure_;               // Why the last sample failed; empty if it succeeded.
  std::string blocker_;
  std::map<env::Address, std::string> rivals_;  // Peers that may take writes, each with its text for doubt().
  // Samples of the master's offset that the import has not reached yet.
  std::deque<std::pair<Instant, int64_t>> offsets_;
  std::optional<Instant> current_at_;
  int64_t current_changes_ = 0;  // the master's counter when the import last had all its writes
  Instant quiet_since_;
};

}  // namespace mneme::cmd::importing
