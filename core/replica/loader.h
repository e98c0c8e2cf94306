// Runs the jobs of Demands (core/kv/table/demand.h) for all replicas of a node: loads keys from files, and executes
// the commands about all keys.
//
// Jobs run in fibers that exist only while there is work, so that reads from the disk overlap. Commands about all keys
// have fibers of their own, because they may take minutes and must not delay the loading of keys. Searches have their
// own fibers, too, and share the processor and the memory by the rules of core/search/search_queue.h.
#pragma once

#include <functional>
#include <list>
#include <map>
#include <memory>
#include <vector>

#include "core/env/env.h"
#include "core/fiber/scope.h"
#include "core/fiber/sync.h"
#include "core/kv/machine/state_machine.h"
#include "core/storage/pace.h"

namespace mneme::replica {

class Loader {
 public:
  // `loaded` is called after each job.
  Loader(Env& env, std::function<void()> loaded);
  ~Loader();

  // Jobs run in fibers of `scope`, and none before this call. If files contradict each other, the scope fails.
  void start(fiber::Scope& scope);
  // Takes the jobs of the demand, and calls `done` when Demand::running is 0 again. A job whose demand is gone is
  // skipped. After a job has failed, `done` is called after a pause, and the unit will miss its key again. Does not
  // suspend.
  void load(const std::shared_ptr<kv::Demand>& demand, const std::shared_ptr<kv::StateMachine>& machine,
            const std::function<void()>& done);
  size_t fibers() const { return keys_.fibers + listings_.fibers + searches_.fibers; }
  bool has_large_job() const { return has_large_job_; }

 private:
  struct Task;
  struct Queue {
    size_t max_fibers = 0;
    size_t fibers = 0;
    bool has_new_fiber = false;  // A fiber was spawned, and has not run yet.
    std::list<Task> tasks;
  };

  Queue& queue_for(const Task& task);
  void add_fiber(Queue& queue);
  Result<void> work(Queue& queue);
  Result<void> run(Task& task, storage::Pace& pace);
  Result<void> run_job(kv::Demand& demand, Task& task, storage::Pace& pace);

  Env& env_;
  std::function<void()> loaded_;
  fiber::Scope* scope_ = nullptr;
  Queue keys_;
  Queue listings_;
  Queue searches_;
  fiber::Semaphore large_;  // held while a large collection is loaded
  // Tasks that wait while another task loads the elements of the same key, indexed by the key's hash. Each would
  // otherwise build the collection again.
  std::map<uint64_t, std::vector<Task>> followers_;
  bool has_large_job_ = false;
};

}  // namespace mneme::replica
