// A simulated client that runs a workload (workload.h).
//
// Of a planned operation only the time counts; its other fields seed the workload's draws. About half of the operations
// go to Workload::attend(), unless a few such calls are under way, and the others to Workload::act().
#include "sim/store/clients/client_process.h"
#include "sim/store/clients/workloads/workload.h"
#include "sim/world/world.h"

namespace mneme::sim {

namespace {

class WorkloadClient final : public KvClientProcess {
 public:
  WorkloadClient(const ClientParts& parts, Workload& workload) : KvClientProcess(parts), workload_(workload) {}

  // Returns only when no operation is blocked any more.
  Result<void> run(Env& env) override {
    constexpr int kMaxAttending = 3;
    int attending = 0;
    return fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) {
      std::optional<Caller> kept;
      for_each_operation(env, [&](const PlannedOp& op) {
        const uint64_t bits = fold(fold(fold(mix(own_.number), op.nth), op.key), static_cast<uint64_t>(op.kind));
        Turn turn{env, own_.world, own_.nodes, own_.timeout, own_.number, op.nth, bits, op.key};
        if (turn.draw(2) == 0 && attending < kMaxAttending && workload_.attends()) {
          ++attending;
          scope.spawn("attend", [this, &attending, turn]() mutable {
            if (auto own = turn.connect_anywhere()) {
              own->begin(turn.nth);
              succeeded(workload_.attend(turn, *own));
            }
            --attending;
          });
          return;
        }
        if (!kept)
          if (auto opened = turn.connect_anywhere()) kept.emplace(std::move(*opened));
        if (!kept) return;
        kept->begin(op.nth);
        if (!succeeded(workload_.act(turn, *kept))) kept.reset();
      });
    });
  }

 private:
  // Reports the error if it is a violation.
  bool succeeded(const Result<void>& result) const {
    if (!result && result.error().code == ErrorCode::kCorrupt)
      own_.found({workload_.property(), result.error().message});
    return result.has_value();
  }

  Workload& workload_;
};

}  // namespace

std::unique_ptr<KvClientProcess> make_workload_client(const ClientParts& parts, Workload& workload) {
  return std::make_unique<WorkloadClient>(parts, workload);
}

}  // namespace mneme::sim
