// Runs all replicas of a reactor on a fixed number of fibers: one gives the replicas their turns, a few write
// checkpoints, one compacts, and one warms the cache. (log_writer.h and log_truncator.h have more fibers that serve all
// replicas.)
//
// A replica asks for a turn when it has work. The turn comes after all fibers that are ready have run, so a replica
// handles everything that has arrived by then together. Turns are given in the order in which they were asked for.
#pragma once

#include <deque>
#include <memory>

#include "core/env/env.h"
#include "core/fiber/sync.h"

namespace mneme::replica {

class Replica;

class ReplicaScheduler {
 public:
  // The queues that have a replica. The replica keeps this for the scheduler.
  struct Listed {
    bool for_turn = false;
    bool for_checkpoint = false;
    bool for_compaction = false;
    bool for_warming = false;
    bool for_next_checkpoint = false;  // asked for while another checkpoint was being taken
  };

  explicit ReplicaScheduler(Env& env)
      : env_(env),
        turns_(env.scheduler),
        checkpoints_(env.scheduler),
        compactions_(env.scheduler),
        warmings_(env.scheduler) {}

  // Queue the replica. A replica that is queued already is not queued again.
  void wants_turn(Replica& replica);
  void wants_checkpoint(Replica& replica);
  void wants_compaction(Replica& replica);
  void wants_warming(Replica& replica);
  // Lets the other fibers run before the next turn. For a replica that has left work for that turn.
  void yield_after_turn() { yields_ = true; }
  // Removes the replica from all queues. Call before the replica is destroyed.
  void forget(Replica& replica);

  // The fiber that gives turns. Runs until cancelled, or until a replica returns an error, which must end the node.
  Result<void> run();
  // A fiber that writes checkpoints, one at a time; several may run. Ends as run() does.
  Result<void> run_checkpoints();
  // The fiber that compacts, one step at a time. Ends as run() does.
  Result<void> run_compactions();
  // The fiber that loads the keys of replicas that have begun with files. Runs until cancelled.
  void run_warming();

 private:
  // The replicas that wait for one kind of work.
  struct Queue {
    explicit Queue(fiber::Scheduler& scheduler) : filled(scheduler) {}
    void add(Replica& replica, bool& listed);
    Replica& take();  // suspends while the queue is empty

    std::deque<Replica*> replicas;
    fiber::Condition filled;
  };

  Env& env_;
  Queue turns_;
  Queue checkpoints_;
  Queue compactions_;
  Queue warmings_;
  bool yields_ = false;
};

}  // namespace mneme::replica
