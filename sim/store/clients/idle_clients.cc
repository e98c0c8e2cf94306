#include "sim/store/clients/idle_clients.h"

#include "core/fiber/scope.h"

namespace mneme::sim {

namespace {

constexpr Duration kPauseBeforeReconnect = 3s;

void keep_silent(Env& env, const env::Address& address) {
  for (;;) {
    if (auto stream = env.network.connect(address)) {
      uint8_t byte;
      while ((*stream)->read({&byte, 1}).value_or(0) != 0) {
      }
    }
    env.clock.sleep_for(env.scheduler, kPauseBeforeReconnect);
  }
}

}  // namespace

Result<void> run_idle_clients(Env& env, const env::Address& node, int64_t count, Duration duration) {
  env.clock.sleep_for(env.scheduler, duration / 3);
  return fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) -> Result<void> {
    for (int64_t i = 0; i < count; ++i) scope.spawn_daemon("idle client", [&] { keep_silent(env, node); });
    env.clock.sleep_for(env.scheduler, duration / 3);
    return {};
  });
}

}  // namespace mneme::sim
