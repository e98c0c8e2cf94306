// The state behind SAVE, BGSAVE and LASTSAVE. A save is a checkpoint of each replica on this node. Writes are durable
// without one; it only shortens the next start.
#pragma once

#include <map>

#include "core/env/env.h"
#include "core/replica/replica_table.h"

namespace mneme::node {

class Saves {
 public:
  // Both references outlive this object.
  Saves(Env& env, const replica::ReplicaTable& replicas) : env_(env), replicas_(replicas) {}

  void begin();
  bool is_running() const;
  // The Unix time at which a save was last found complete. Before the first save, the time of the node's start.
  int64_t last_s();

 private:
  Env& env_;
  const replica::ReplicaTable& replicas_;
  // The index that each group's checkpoint must reach. Empty if last_s_ is up to date.
  std::map<GroupId, LogIndex> wanted_;
  int64_t last_s_ = env_.clock.wall().ms / 1000;
};

}  // namespace mneme::node
