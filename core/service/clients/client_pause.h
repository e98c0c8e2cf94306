// CLIENT PAUSE: holds back the commands of this node's clients for a while, or only those that may write.
#pragma once

#include "core/env/env.h"
#include "core/fiber/sync.h"
#include "core/kv/rows/command.h"
#include "core/replica/replica_table.h"

namespace mneme::node {

class ClientPause {
 public:
  // Both references outlive this object.
  ClientPause(Env& env, const replica::ReplicaTable& replicas)
      : env_(env), replicas_(replicas), ended_(env.scheduler) {}

  // Never shortens or weakens a pause that is on.
  void begin(Duration duration, bool holds_all);
  void end();

  bool is_on() const { return until_ != Instant() && left() > 0s; }
  Duration left() const { return std::max(until_ - env_.clock.now(), Duration(0)); }
  bool holds_all() const { return holds_all_; }
  size_t waiting() const { return waiting_; }

  // True if the current pause holds the command back. Operators can still inspect and change the node and the cluster.
  bool holds(const kv::CommandSpec& spec, kv::Args args) const;
  // Suspends until the pause has ended, or until `gives_up` is true at a call of wake().
  void wait(const bool& gives_up);
  void wake() { ended_.notify_all(); }

 private:
  bool declares_no_writes(kv::Args script_call, bool names_script) const;

  Env& env_;
  const replica::ReplicaTable& replicas_;
  Instant until_;
  bool holds_all_ = false;
  size_t waiting_ = 0;
  fiber::Condition ended_;
};

}  // namespace mneme::node
