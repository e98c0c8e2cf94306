// The place of a table in its log: the current entry, the version of that entry's writes, and log time (store.h).
#pragma once

#include <algorithm>
#include <cstdint>
#include <cstdlib>
#include <string_view>

#include "core/kv/locks/locks.h"
#include "core/kv/state/held_time.h"
#include "core/store/ids.h"
#include "core/store/limits.h"

namespace mneme::kv {

inline constexpr int64_t kMaxWallDeviationMs = 250;

class EntryClock {
 public:
  const Locks* locks = nullptr;  // The table's locks. May be null.
  // During a client's read while an import is open: the reader's estimate of log time. Otherwise 0.
  int64_t true_read_ms = 0;

  EntryClock() = default;
  // The clock after the entry at `index`.
  EntryClock(uint64_t version_base, LogIndex index, int64_t log_time_ms, int64_t wall_minus_log_ms)
      : version_base_(version_base),
        version_(version_base + index.value),
        log_time_ms_(log_time_ms),
        wall_minus_log_ms_(wall_minus_log_ms) {}
  // A split child continues the versions of its parent. The current entry has index 1 in the child's log.
  EntryClock of_split_child() const { return {version_ - 1, LogIndex(1), log_time_ms_, wall_minus_log_ms_}; }

  // Moves log time forward, never back.
  void begin_entry(LogIndex index, int64_t log_time_ms) {
    log_time_ms_ = std::max(log_time_ms_, log_time_ms);
    version_ = version_base_ + index.value;
    in_entry_ = true;
  }
  void end_entry() { in_entry_ = false; }
  // A leader's wall clock showed `wall_ms` (greater than 0) at the current log time. Small deviations are ignored.
  void note_wall(int64_t wall_ms) {
    const int64_t ahead = std::clamp<int64_t>(wall_ms, 0, limits::kMaxTimeMs) - log_time_ms_;
    if (std::abs(ahead - wall_minus_log_ms_) > kMaxWallDeviationMs) wall_minus_log_ms_ = ahead;
  }

  bool in_entry() const { return in_entry_; }
  LogIndex index() const { return LogIndex(version_ - version_base_); }  // The index of the current or last entry.
  uint64_t version() const { return version_; }                          // The version of that entry's writes.
  uint64_t version_base() const { return version_base_; }                // version minus log index
  int64_t log_time_ms() const { return log_time_ms_; }
  // The time by which the key and its fields expire: that of its lock (locks/locks.h), or else log time.
  int64_t log_time_of(std::string_view key) const {
    const Lock* lock = locks != nullptr && locks->count() > 0 ? locks->find(key) : nullptr;
    return lock != nullptr ? lock->at_ms : log_time_ms_;
  }
  // Like log_time_of(), for a command about all keys: the time of the shard lock, or else log time.
  int64_t log_time_of_all_keys() const {
    return locks != nullptr && locks->of_shard() != nullptr ? locks->of_shard()->at_ms : log_time_ms_;
  }
  int64_t wall_minus_log_ms() const { return wall_minus_log_ms_; }

  // The next three take effect only in a read that uses true times instead of held ones (core/kv/state/held_time.h).
  int64_t true_time(int64_t deadline_ms) const { return reads_true_times() ? released_time(deadline_ms) : deadline_ms; }
  bool hides(int64_t end_ms) const { return reads_true_times() && released_time(end_ms) <= true_read_ms; }
  // The fields of the key whose stored deadline is at most this have expired.
  int64_t time_of_fields(std::string_view key) const {
    return reads_true_times() ? true_read_ms + kHoldMs : log_time_of(key);
  }

 private:
  bool reads_true_times() const { return true_read_ms != 0 && !in_entry_; }

  uint64_t version_base_ = 0;
  uint64_t version_ = 0;
  int64_t log_time_ms_ = 0;
  int64_t wall_minus_log_ms_ = 0;
  bool in_entry_ = false;
};

}  // namespace mneme::kv
