#include "core/replica/replay.h"

#include "core/kv/machine/checkpoint.h"
#include "core/kv/table/demand.h"

namespace mneme::replica {

namespace {

Result<void> run_jobs_here(kv::Demand& demand, kv::Table& table, storage::Pace pace) {
  for (kv::Demand::Job& job : demand.take_jobs()) TRY(demand.run(job, table, pace));
  return {};
}

class ReplayLane final : public kv::Lane {
 public:
  ReplayLane(Env& env, Storage& storage, kv::StateMachine& machine) : env_(env), storage_(storage), machine_(machine) {}

  void pause() override {
    env_.clock.spend(machine_.take_work());
    storage_.tidy();
    env_.scheduler.yield();
  }
  void throw_if_cancelled() override { env_.scheduler.throw_if_cancelled(); }
  void wait_for(const std::shared_ptr<kv::Demand>& demand) override {
    pause();
    loaded = run_jobs_here(*demand, machine_.table(), storage::Pace(env_));
    if (!loaded) throw fiber::Cancelled();
  }

  Result<void> loaded;  // an error has cancelled the unit

 private:
  Env& env_;
  Storage& storage_;
  kv::StateMachine& machine_;
};

}  // namespace

Result<void> replay(kv::StateMachine& machine, const raft::Entry& entry, kv::ReplySink& sink) {
  for (;;) {
    TRY(apply_entry(machine, entry, sink));
    if (!machine.waiting()) return {};
    TRY(run_jobs_here(*machine.waiting(), machine.table(), {}));
  }
}

Result<void> replay(kv::StateMachine& machine, const raft::Entry& entry, kv::ReplySink& sink, Env& env,
                    Storage& storage, GroupId group) {
  using Wait = kv::StateMachine::Wait;
  ReplayLane lane(env, storage, machine);
  do {
    try {
      TRY(apply_entry(machine, entry, sink, machine.waits_for(Wait::kLane) ? &lane : nullptr));
    } catch (const fiber::Cancelled&) {
      TRY(lane.loaded);
      throw;
    }
    lane.pause();
    storage::Pace pace = storage.pace();
    if (machine.waits_for(Wait::kSpill)) {
      const Result<void> spilled = kv::spill(machine.table(), storage.files, group, pace);
      if (!spilled && spilled.error().code != ErrorCode::kNoSpace) return spilled;  // a node starts on a full disk
    }
    if (machine.waits_for(Wait::kJobs)) TRY(run_jobs_here(*machine.waiting(), machine.table(), pace));
  } while (machine.waiting());
  return {};
}

}  // namespace mneme::replica
