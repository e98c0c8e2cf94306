// The replicas of a node that wait until a flush of any of them has made room in memory. No function suspends.
#pragma once

#include <cstddef>
#include <functional>
#include <map>
#include <utility>

#include "core/store/ids.h"

namespace mneme::replica {

class FlushQueue {
 public:
  bool has_waiters() const { return !waiting_.empty(); }
  bool is_flushing() const { return flushes_ > 0; }
  uint64_t ended_flushes() const { return ended_; }
  void begin_flush() { ++flushes_; }
  void end_flush() {
    --flushes_;
    ++ended_;
    if (waiting_.empty()) return;
    const auto next = waiting_.upper_bound(last_grant_);
    grant_ = last_grant_ = (next != waiting_.end() ? next : waiting_.begin())->first;
    for (const auto& [group, wake] : std::exchange(waiting_, {})) wake();
  }
  // Calls `wake` when the next flush ends. Returns false, and never calls it, if no flush is running.
  bool wait(GroupId group, const std::function<void()>& wake) {
    if (flushes_ > 0) waiting_[group] = wake;
    return flushes_ > 0;
  }
  // Flushes may follow each other without end. So after each, one of the waiting groups may take one step anyway.
  bool take_grant(GroupId group) { return group == grant_ && std::exchange(grant_, {}); }

 private:
  size_t flushes_ = 0;
  uint64_t ended_ = 0;
  std::map<GroupId, std::function<void()>> waiting_;
  GroupId grant_;  // The group that may take one step; 0 once it has done so.
  GroupId last_grant_;
};

}  // namespace mneme::replica
