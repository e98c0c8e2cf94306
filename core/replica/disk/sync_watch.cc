#include "core/replica/disk/sync_watch.h"

#include <algorithm>

#include "core/base/check.h"

namespace mneme::replica {

Duration SyncWatch::slowest(Instant now) const {
  const Duration ended = now < slow_until_ ? slowest_ : 0s;
  return begun_ && now - *begun_ >= kSlow ? std::max(ended, now - *begun_) : ended;
}

void SyncWatch::end(const Result<void>& result, size_t bytes) {
  CHECK(begun_.has_value());
  const Instant now = clock_.now();
  slowest_ = slowest(now);
  const Duration taken = now - *std::exchange(begun_, std::nullopt);
  lacks_space_ = !result && result.error().code == ErrorCode::kNoSpace;
  if (lacks_space_ && space_alarm_.raise(now))
    env::log(trace_, env::Level::kError, "wal", "{}; writes wait until there is room", result.error().message);
  if (!result) return;
  if (space_alarm_.clear()) env::log(trace_, env::Level::kNotice, "wal", "the log has room again");
  durations_.add(taken);
  usual_ += (std::min<Duration>(taken, 2 * usual_ + 1ms) - usual_) / 8;
  written_bytes_ += bytes;
  if (on_sync) on_sync(taken);
  if (taken < kSlow) return;
  ++slow_syncs_;
  slow_until_ = now + calm_;
  if (slow_alarm_.raise(now))
    env::log(trace_, env::Level::kWarn, "wal", "slow disk: a sync of the log took {} ms", taken / 1ms);
}

void SyncWatch::review() {
  const Instant now = clock_.now();
  if (pending() >= kSlow && slow_alarm_.raise(now))
    env::log(trace_, env::Level::kWarn, "wal", "slow disk: a sync of the log has not ended after {} ms",
             pending() / 1ms);
  else if (slowest(now) == 0s && slow_alarm_.clear())
    env::log(trace_, env::Level::kNotice, "wal", "the disk is no longer slow: no sync has taken {} ms for {} s",
             kSlow / 1ms, calm_ / 1s);
}

}  // namespace mneme::replica
