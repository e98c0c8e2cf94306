// Producers push jobs, and workers wait for them with blocking pops (property "work queue").
//
// There are three queues: a list for BLPOP, a sorted set for BZPOPMIN, and a list from which BLMOVE moves each job to a
// list of started jobs, until the worker removes it there. A JobLedger judges each queue. Half of the workers wait
// without a timeout, so they stay blocked through elections, splits and moves; release() demands that they still wake.
//
// Two further queues have keys in several slots: one for BLMOVE, and one whose workers also wait for two empty lists.
#include <fmt/format.h>

#include <vector>

#include "core/store/probes.h"
#include "sim/store/clients/workloads/job_ledger.h"
#include "sim/store/clients/workloads/workload.h"
#include "sim/world/world.h"

namespace mneme::sim {

namespace {

class WorkQueue final : public Workload {
 public:
  explicit WorkQueue(bool may_cross) {
    if (may_cross) queues_.insert(queues_.end(), {{"moved:", "BLMOVE"}, {"ordinary", "BLPOP", true}});
  }
  const char* property() const override { return "work queue"; }

  Result<void> act(ClientStep& step, Caller& caller) override {
    TRY(step.select_database_of(property(), caller));
    Queue& queue = queues_[step.draw(queues_.size())];
    return submit(step, caller, queue, 1 + step.draw(2));
  }

  Result<void> attend(ClientStep& step, Caller& caller) override {
    TRY(step.select_database_of(property(), caller));
    Queue& queue = queues_[step.draw(queues_.size())];
    const uint64_t timeout_ms = step.draw(2) == 0 ? 0 : uint64_t{1} << step.draw(12);
    TRY(caller.call({"CLIENT", "SETNAME", queue.key}));
    for (uint64_t left = 1 + step.draw(4); left > 0 && !releasing_; --left) TRY(work(step, caller, queue, timeout_ms));
    return {};
  }

  // Pushes only to an empty queue, because each push gives a node another chance to notice the jobs.
  Result<void> release(ClientStep& step, Machines machines) override {
    releasing_ = true;
    for (Queue& queue : queues_) {
      const size_t blocked = count_blocked(step, machines, queue.key);
      if (blocked == 0) continue;
      Caller caller = TRY(step.connect_to_one_of(machines));
      TRY(step.select_database_of(property(), caller));
      const size_t jobs = TRY(caller.call(queue.listing())).elements.size();
      if (jobs == 0) TRY(submit(step, caller, queue, blocked));
      return fail(ErrorCode::kTimeout,
                  fmt::format("{} workers stay blocked on {}, which has {} jobs", blocked, queue.key, jobs));
    }
    return {};
  }

  Result<void> audit(ClientStep& step, Machines machines) override {
    Caller caller = TRY(step.connect_to_one_of(machines));
    TRY(step.select_database_of(property(), caller));
    for (const Queue& queue : queues_) {
      const protocol::Reply stored = TRY(caller.transact({queue.listing(), {"LRANGE", queue.started(), "0", "-1"}}));
      TRY(queue.ledger.check_stored(texts_of(stored)));
    }
    return {};
  }

 private:
  struct Queue {
    bool is_sorted() const { return pop == "BZPOPMIN"; }
    bool keeps_started() const { return pop == "BLMOVE"; }
    std::string started() const { return key + "started"; }
    Words listing() const { return {is_sorted() ? "ZRANGE" : "LRANGE", key, "0", "-1"}; }

    std::string key;
    std::string pop;
    bool is_among_others = false;
    JobLedger ledger = {};
    std::set<std::string> waiting = {};  // Jobs that were acknowledged, and perhaps not delivered.
  };

  static Result<void> submit(ClientStep& step, Caller& caller, Queue& queue, size_t count) {
    const std::string push = queue.is_sorted() ? "ZADD" : "RPUSH";
    Words command{push, queue.key};
    if (step.draw(4) == 0)
      command = {"EVAL", "return redis.call(ARGV[1], KEYS[1], unpack(ARGV, 2))", "1", queue.key, push};
    std::vector<std::string> jobs;
    while (jobs.size() < count) {
      jobs.push_back(fmt::format("{}.{}", step.name(), jobs.size()));
      if (queue.is_sorted()) command.push_back(std::to_string(step.draw(3)));
      command.push_back(jobs.back());
      TRY(queue.ledger.submitted(jobs.back(), ClientOutcome::kOpen));
    }
    const auto reply = caller.call(command);
    for (const std::string& job : jobs) TRY(queue.ledger.submitted(job, outcome_of(reply)));
    if (reply) queue.waiting.insert(jobs.begin(), jobs.end());
    return error_of(reply);
  }

  // A null reply says that the queue was empty at some moment of the call. `earlier` has the jobs that were
  // acknowledged before the call.
  static Result<void> check_null(const ClientStep& step, Caller& caller, const Queue& queue,
                                 const std::set<std::string>& earlier) {
    if (earlier.empty()) return {};
    for (const std::string& job : texts_of(TRY(caller.call(queue.listing()))))
      TRY(demand(!earlier.contains(job), "{} of {} gets a null, although {} was there all the time", queue.pop,
                 step.name(), job));
    return {};
  }

  // Waits for one job, and finishes it. A `timeout_ms` of 0 means no timeout.
  static Result<void> work(const ClientStep& step, Caller& caller, Queue& queue, uint64_t timeout_ms) {
    Words command = queue.is_among_others ? Words{queue.pop, "urgent", queue.key, "idle"} : Words{queue.pop, queue.key};
    if (queue.keeps_started()) command.insert(command.end(), {queue.started(), "LEFT", "RIGHT"});
    command.push_back(fmt::format("{}.{:03}", timeout_ms / 1000, timeout_ms % 1000));
    if (!queue.keeps_started()) queue.ledger.begin_removal(JobLedger::kAnyJob);
    const std::set<std::string> earlier = queue.waiting;
    const auto reply = caller.call(command, blocking_for(timeout_ms));
    if (!queue.keeps_started()) queue.ledger.end_removal(JobLedger::kAnyJob, outcome_of(reply));
    if (!reply) return error_of(reply);
    if (is_null(*reply) && timeout_ms != 0) return check_null(step, caller, queue, earlier);

    const std::vector<std::string> texts = texts_of(*reply);
    const size_t place = queue.keeps_started() ? 0 : 1;  // the others name the key first
    if (place >= texts.size()) return corrupt("{} of {} ends early, without a job", queue.pop, step.name());
    const std::string& job = texts[place];
    queue.waiting.erase(job);
    TRY(queue.ledger.delivered(job));
    step.world.trace().note(Probe::job_delivered);
    if (!queue.keeps_started()) return queue.ledger.removed(job);
    return remove_job(caller, queue.ledger, job, {"LREM", queue.started(), "1", job});
  }

  std::vector<Queue> queues_{{"{jobs}", "BLPOP"}, {"{ranked}", "BZPOPMIN"}, {"{reliable}", "BLMOVE"}};
  bool releasing_ = false;  // workers begin no further pop
};

}  // namespace

std::unique_ptr<Workload> make_work_queue(bool may_cross) { return std::make_unique<WorkQueue>(may_cross); }

}  // namespace mneme::sim
