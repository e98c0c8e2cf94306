// The right to run a merge of several steps on a nearly full disk. One replica of a node has it at a time.
//
// Such a merge takes room before it frees any. If the merges of all replicas took turns step by step, they could use up
// the reserve together, and none would end. No function suspends.
#pragma once

#include <functional>
#include <map>
#include <utility>

#include "core/store/ids.h"

namespace mneme::replica {

class MergeGrant {
 public:
  // Returns false if another group has the grant. `wake` is then called when that group releases it.
  bool take(GroupId group, const std::function<void()>& wake) {
    if (holder_ == GroupId()) holder_ = group;
    if (holder_ != group) waiting_[group] = wake;
    return holder_ == group;
  }
  // Does nothing unless the group has the grant.
  void release(GroupId group) {
    if (holder_ != group) return;
    holder_ = {};
    for (const auto& [other, wake] : std::exchange(waiting_, {})) wake();
  }
  // For a replica that is removed.
  void forget(GroupId group) {
    waiting_.erase(group);
    release(group);
  }

 private:
  GroupId holder_;  // 0: none
  std::map<GroupId, std::function<void()>> waiting_;
};

}  // namespace mneme::replica
