// Times the syncs of the write-ahead log, and tells whether the disk is slow or has no room for the log.
//
//   watch.begin();
//   auto appended = log.append(batch);   // may hang; other fibers see that in pending() and slowest()
//   watch.end(appended, bytes);
//
// The disk is slow from the moment when a sync has taken kSlow until no sync has been slow for Tuning::slow_disk_calm.
// SyncWatch has no timer: a hanging sync and the recovery are logged by the next call of review().
#pragma once

#include <functional>
#include <optional>

#include "core/base/alarm.h"
#include "core/base/histogram.h"
#include "core/env/env.h"
#include "core/store/tuning.h"

namespace mneme::replica {

class SyncWatch {
 public:
  static constexpr Duration kSlow = 500ms;

  explicit SyncWatch(const Env& env) : clock_(env.clock), trace_(env.trace), calm_(env.tuning.slow_disk_calm) {}

  void begin() { begun_ = clock_.now(); }
  void end(const Result<void>& result, size_t bytes);
  void review();

  // For how long the current sync has run, or 0 if there is none.
  Duration pending() const { return begun_ ? clock_.now() - *begun_ : 0s; }
  Duration usual() const { return usual_; }  // a moving average, which single slow syncs hardly raise
  // The longest sync since the disk became slow, including the current one; 0 if the disk is not slow.
  Duration slowest(Instant now) const;
  // True if the last append has found no room. A quota can cause that although the disk reports free space.
  bool lacks_space() const { return lacks_space_; }

  const Histogram& durations() const { return durations_; }
  uint64_t slow_syncs() const { return slow_syncs_; }
  uint64_t written_bytes() const { return written_bytes_; }

  std::function<void(Duration)> on_sync;  // may be empty; must not suspend

 private:
  const env::Clock& clock_;
  env::Trace& trace_;
  const Duration calm_;
  std::optional<Instant> begun_;
  Duration usual_{0};
  Duration slowest_{0};  // valid until `slow_until_`
  Instant slow_until_{INT64_MIN};
  bool lacks_space_ = false;
  Alarm slow_alarm_;
  Alarm space_alarm_;
  Histogram durations_;
  uint64_t slow_syncs_ = 0;
  uint64_t written_bytes_ = 0;
};

}  // namespace mneme::replica
