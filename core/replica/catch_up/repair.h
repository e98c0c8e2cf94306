// The progress of one follower that catches up, from its first transfer until it has the leader's recent entries. Pure.
//
// The follower catches up only if it gets bytes faster than clients write them. So clients may write three quarters of
// what the transfers send, plus some slack. When half of the slack is used, the transfer ignores its rate limit; when
// all is, the leader slows its writers.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>

#include "core/base/time.h"
#include "core/store/ids.h"

namespace mneme::replica {

class Repair {
 public:
  Repair(uint64_t slack_bytes, Instant now)
      : slack_(static_cast<int64_t>(slack_bytes)), credit_(slack_), moved_at_(now), nearest_at_(now) {}

  LogIndex snapshot;             // The index of the snapshot whose files are being sent; 0 if none.
  bool expects_entries = false;  // The leader retains the entries after that snapshot.
  bool needs_files = false;      // the follower has refused entries that its leader believed to fit its log
  bool is_for_sick = false;      // The follower's node is slow by itself, so writers must not wait for it.

  // Call when a transfer begins that has `bytes` to send if clients write nothing more.
  void begin_transfer(uint64_t bytes, Instant now) {
    remaining_ = at_beginning_ = bytes;
    begun_ = now;
    sent_ = 0;
  }
  void note_sent(uint64_t bytes, Instant now) {
    credit_ = std::min(credit_ + static_cast<int64_t>(bytes - bytes / 4), slack_);
    sent_ += bytes;
    remaining_ -= std::min(remaining_, bytes);
    moved_at_ = now;
    if (remaining_ > least_remaining_) return;
    least_remaining_ = remaining_;
    nearest_at_ = now;
  }
  void note_written(uint64_t bytes) {
    credit_ = std::max(credit_ - static_cast<int64_t>(bytes), -slack_);
    remaining_ += bytes;
  }
  void note_match(LogIndex match, Instant now) {
    if (match <= match_) return;
    match_ = match;
    moved_at_ = now;
  }

  bool needs_whole_link() const { return credit_ < slack_ / 2; }
  // Slower writers would not help a follower that gets nothing.
  bool needs_slower_writers(Instant moved_since) const {
    return credit_ < 0 && !is_for_sick && sent_ > 0 && moved_at_ >= moved_since;
  }

  uint64_t sent_bytes() const { return sent_; }  // in the last transfer
  uint64_t remaining_bytes() const { return remaining_; }
  // When remaining_bytes() was last at its lowest, in any transfer.
  Instant nearest_at() const { return nearest_at_; }
  // Returns nullopt if the remaining bytes have not fallen during this transfer.
  std::optional<Duration> time_left(Instant now) const {
    if (remaining_ >= at_beginning_) return std::nullopt;
    const auto left = static_cast<__int128>((now - begun_).count()) * remaining_ / (at_beginning_ - remaining_);
    return Duration(static_cast<int64_t>(std::min<__int128>(left, INT64_MAX)));
  }

 private:
  const int64_t slack_;
  int64_t credit_;  // bytes that clients may write
  uint64_t sent_ = 0;
  uint64_t remaining_ = 0;
  uint64_t at_beginning_ = 0;
  uint64_t least_remaining_ = UINT64_MAX;
  LogIndex match_;
  Instant begun_;
  Instant moved_at_;  // when bytes were last sent, or the follower last acknowledged new entries
  Instant nearest_at_;
};

}  // namespace mneme::replica
