#include "sim/store/clients/workloads/workload.h"

#include <fmt/format.h>

#include <deque>

#include "core/base/hash.h"
#include "core/store/probes.h"
#include "sim/store/clients/client_process.h"
#include "sim/world/world.h"

namespace mneme::sim {

namespace {

// Performs one workload's share of a client's operations.
//
// Of a planned operation only the time counts; its other fields seed the workload's draws. About half of the operations
// go to Workload::attend(), unless a few such calls are under way, and the others to Workload::act().
class WorkloadWorker final : public KvClientProcess {
 public:
  WorkloadWorker(const ClientParts& parts, Workload& workload, size_t worker, size_t workers)
      : KvClientProcess(parts), workload_(workload), worker_(worker), workers_(workers) {}

  // Returns only when no operation is blocked any more.
  Result<void> run(Env& env) override {
    if (!workload_.uses_library()) return perform_all(env, nullptr);
    Result<void> performed;
    TRY(with_library(env, own_.number % 2 == 0,
                     [&](client::Client& library) { performed = perform_all(env, &library); }));
    return performed;
  }

 private:
  Result<void> perform_all(Env& env, client::Client* library) {
    constexpr int kMaxAttending = 3;
    int attending = 0;
    return fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) {
      std::optional<Caller> kept;
      for_each_operation(env, [&](const PlannedOp& op) {
        const uint64_t bits = fold(fold(fold(mix(own_.number), op.nth), op.key), static_cast<uint64_t>(op.kind));
        ClientStep step{env, own_.world, own_.nodes, own_.timeout, own_.number, op.nth, bits, op.key, library};
        if (step.draw(workers_) != worker_) return;
        if (step.draw(2) == 0 && attending < kMaxAttending && workload_.attends()) {
          ++attending;
          scope.spawn("attend", [this, &attending, step]() mutable {
            if (auto own = step.connect_anywhere()) {
              own->begin(step.nth);
              succeeded(workload_.property(), workload_.attend(step, *own));
            }
            --attending;
          });
          return;
        }
        if (!kept)
          if (auto opened = step.connect_anywhere()) kept.emplace(std::move(*opened));
        if (!kept) return;
        kept->begin(op.nth);
        if (!succeeded(workload_.property(), workload_.act(step, *kept))) kept.reset();
      });
    });
  }

  Workload& workload_;
  const size_t worker_;
  const size_t workers_;
};

// Each workload has a fiber of its own, so a slow one does not make the operations of the others overdue.
class GeneratedClient final : public KvClientProcess {
 public:
  GeneratedClient(const ClientParts& parts, std::span<Workload* const> workloads) : KvClientProcess(parts) {
    for (Workload* workload : workloads) workers_.emplace_back(parts, *workload, workers_.size(), workloads.size());
  }

  Result<void> run(Env& env) override {
    return fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) {
      for (WorkloadWorker& worker : workers_) scope.spawn("workload", [&] { return worker.run(env); });
    });
  }

  bool finished() const override { return std::ranges::all_of(workers_, &WorkloadWorker::finished); }

 private:
  std::deque<WorkloadWorker> workers_;
};

}  // namespace

uint64_t ClientStep::draw(uint64_t count) {
  bits = mix(bits + 1);
  return Fate::scale(bits, count);
}

std::string ClientStep::name() const { return fmt::format("c{}.{}", client, nth); }

Result<Caller> ClientStep::connect(uint32_t machine) const {
  Caller caller = TRY(Caller::open(env, world, nodes.address(machine), timeout));
  caller.may_lack_memory = nodes.may_refuse_writes();
  return caller;
}

Result<void> ClientStep::select_database_of(std::string_view workload, Caller& caller) const {
  if (world.fate().between(0, 1, Choice::kClient, xxh3(workload)) == 0) return {};
  return error_of(caller.call({"SELECT", "5"}));
}

client::Answer ClientStep::call_library(const Words& command) const {
  CallLog log(world);
  log.begin(nth);
  return log.call(*library, command);
}

uint32_t ClientStep::any_machine() const {
  auto machine = static_cast<uint32_t>(1 + Fate::scale(world.choose(Choice::kClient, client, nth, bits), nodes.size()));
  while (nodes.is_off(machine)) --machine;
  return machine;
}

size_t count_blocked(const ClientStep& step, Workload::Machines machines, std::string_view name) {
  const std::string named = fmt::format(" name={} ", name);
  size_t blocked = 0;
  for (const uint32_t machine : machines) {
    auto caller = step.connect(machine);
    if (!caller || !caller->call({"CLIENT", "LIST"})) continue;
    for (const std::string_view line : split_at(caller->last_reply(), "\n"))
      blocked += line.contains(named) && line.contains(" flags=b");
  }
  if (blocked > 0) step.world.trace().note(Probe::blocked_client_audited);
  return blocked;
}

Result<void> remove_job(Caller& caller, JobLedger& ledger, const std::string& job, const Words& command) {
  ledger.begin_removal(job);
  const auto reply = caller.call(command);
  ledger.end_removal(job, outcome_of(reply));
  return reply && reply->integer == 1 ? ledger.removed(job) : error_of(reply);
}

Result<void> call_greedy_script(const ClientStep& step, Caller& caller, const Words& command) {
  if (TRY(caller.call(command, {.error = "exceed"})).kind != protocol::Reply::Kind::kError)
    return corrupt("the script of {} exceeds its budget without an error", step.name());
  step.world.trace().note(Probe::greedy_script_refused);
  return {};
}

std::unique_ptr<KvClientProcess> make_workload_client(const ClientParts& parts, std::span<Workload* const> workloads) {
  return std::make_unique<GeneratedClient>(parts, workloads);
}

}  // namespace mneme::sim
