#include "sim/store/clients/workloads/workload_client.h"

#include "core/base/hash.h"
#include "core/fiber/scope.h"
#include "sim/world/world.h"

namespace mneme::sim {

Result<void> KvWorkloadClient::run(Env& env) {
  constexpr int kMaxAttending = 3;
  int attending = 0;
  return fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) {
    std::optional<Caller> kept;
    for (;;) {
      next_ = plan_.skip_overdue(next_, world_.now());
      if (finished()) break;
      const PlannedOp& op = plan_.operations[next_++];
      env.clock.sleep_for(env.scheduler, Duration(op.at - world_.now()));
      const uint64_t bits = fold(fold(fold(mix(number_), op.nth), op.key), static_cast<uint64_t>(op.kind));
      Turn turn{env, world_, nodes_, timeout_, number_, op.nth, bits, op.key};
      if (turn.draw(2) == 0 && attending < kMaxAttending && workload_.attends()) {
        ++attending;
        scope.spawn("attend", [this, &attending, turn]() mutable {
          if (auto own = turn.connect_anywhere()) {
            own->begin(turn.nth);
            succeeded(workload_.attend(turn, *own));
          }
          --attending;
        });
        continue;
      }
      if (!kept)
        if (auto opened = turn.connect_anywhere()) kept.emplace(std::move(*opened));
      if (!kept) continue;
      kept->begin(op.nth);
      if (!succeeded(workload_.act(turn, *kept))) kept.reset();
    }
  });
}

bool KvWorkloadClient::succeeded(const Result<void>& result) const {
  if (!result && result.error().code == ErrorCode::kCorrupt) report_violation_(result.error().message);
  return result.has_value();
}

}  // namespace mneme::sim
