// Deletes the directories that removed replicas have left, as soon as no fiber uses them.
#pragma once

#include <map>
#include <memory>
#include <utility>

#include "core/env/env.h"
#include "core/replica/replica_table.h"
#include "core/replica/storage.h"
#include "core/wal/log.h"

namespace mneme::node {

class LeftFiles {
 public:
  // All references outlive this object.
  LeftFiles(Env& env, replica::ReplicaTable& replicas, replica::Storage& storage)
      : env_(env), replicas_(replicas), storage_(storage) {}

  // Finds the directories of replicas that were removed before the node started. Call it once, when the replicas in
  // `log` are open. Suspends.
  Result<void> find(const wal::Log& log);
  void add(GroupId group, std::weak_ptr<replica::Replica> removed) { leaving_[group] = std::move(removed); }
  // Leaves the directory to a new replica of the group.
  void forget(GroupId group) { leaving_.erase(group); }
  // Suspends.
  Result<void> remove_unused();

  bool is_empty() const { return leaving_.empty(); }
  // True while a fiber uses the removed replica of the group.
  bool is_in_use(GroupId group) const;

 private:
  Env& env_;
  replica::ReplicaTable& replicas_;
  replica::Storage& storage_;
  // Removed replicas whose files still exist. A pointer expires when no fiber uses the replica any more.
  std::map<GroupId, std::weak_ptr<replica::Replica>> leaving_;
};

}  // namespace mneme::node
