#include "sim/guest/launch/errands.h"

#include "core/fiber/scope.h"

namespace mneme::sim::guest {

namespace {

constexpr Duration kLookForErrands = 10ms;

}  // namespace

std::optional<Exit> Errands::run(Env& env, uint32_t machine, Errand errand) {
  if (!is_served(machine)) return {};
  const std::weak_ptr<Queue> queue = queues_.at(machine);
  const auto order = std::make_shared<Order>(Order{std::move(errand)});
  queue.lock()->push_back(order);
  while (!order->exit && !queue.expired()) env.clock.sleep_for(env.scheduler, kLookForErrands);
  return order->exit;
}

void Errands::serve(Env& env, uint32_t machine, const RunErrand& run_errand) {
  Queue& queue = *(queues_[machine] = std::make_shared<Queue>());
  const auto carry_out = [&](const std::weak_ptr<Order>& order) {
    if (order.expired()) return;
    const Errand errand = order.lock()->errand;
    const std::optional<Exit> exit = run_errand(errand, [&] { return order.expired(); });
    if (!order.expired()) order.lock()->exit = exit;
  };
  (void)fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) {
    scope.on_release([&] { queues_.erase(machine); });
    for (;; env.clock.sleep_for(env.scheduler, kLookForErrands))
      for (const std::weak_ptr<Order>& order : std::exchange(queue, {}))
        scope.spawn_daemon("errand", [&carry_out, order] { carry_out(order); });
  });
}

}  // namespace mneme::sim::guest
