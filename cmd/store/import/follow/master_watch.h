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
  // `applied`: the position of the import. It and `peers` outlive the watch.
  MasterWatch(const Job& job, const Source& source, Master master, const Position& applied,
              std::vector<env::Address>& peers);

  // These three fail with slots_have_moved(), and run() only with that.
  Result<void> sample();
  Result<void> run();
  Result<void> find_master();  // after a broken link; a failover may have changed it
  void look_for_rivals();      // run() does so, too. Suspends

  const Master& master() const { return master_; }
  const ServerState& state() const { return state_; }  // as of the last sample
  // Why the import must not be a replica now; empty: it may be.
  const std::string& obstacle() const { return obstacle_; }
  // Why the source may have writes that this master does not show; empty: no reason is known.
  std::string doubt() const;

  void note_progress(bool has_client_write);  // `applied` has changed
  // The import has replayed all that the master had at this time.
  std::optional<Instant> current_at() const { return current_at_; }
  Instant quiet_since() const { return quiet_since_; }  // the last write of a client, or the last doubt
  // The writes of clients that the import has not replayed, if the master still tells. Suspends.
  uint64_t count_late_changes() const;

 private:
  Result<void> sample(Connection& server);
  Result<void> keep_sampling();
  Result<std::string> find_obstacle(Connection& server) const;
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
  std::string failure_;               // of the last sample
  std::string obstacle_;
  std::map<env::Address, std::string> rivals_;       // peers that may take writes, each with its doubt
  std::deque<std::pair<Instant, int64_t>> offsets_;  // of the master, which are not applied yet
  std::optional<Instant> current_at_;
  int64_t current_changes_ = 0;  // the master's counter when the import last had all its writes
  Instant quiet_since_;
};

}  // namespace mneme::cmd::importing
