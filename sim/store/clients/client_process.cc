#include "sim/store/clients/client_process.h"

#include "sim/world/world.h"

namespace mneme::sim {

bool KvClientProcess::await_next(Env& env) {
  next_ = own_.plan.skip_overdue(next_, own_.world.now());
  if (next_ == own_.plan.operations.size()) return false;
  env.clock.sleep_for(env.scheduler, Duration(own_.plan.operations[next_].at - own_.world.now()));
  return true;
}

void KvClientProcess::for_each_group(Env& env, const std::function<void(Group)>& perform) {
  while (await_next(env)) {
    const size_t first = std::exchange(next_, own_.plan.end_of_group(next_));
    perform(Group(own_.plan.operations).subspan(first, next_ - first));
  }
}

void KvClientProcess::for_each_operation(Env& env, const std::function<void(const PlannedOp&)>& perform) {
  while (await_next(env)) perform(own_.plan.operations[next_++]);
}

client::Options KvClientProcess::library_options(bool sessions) const {
  client::Options options{.sessions = sessions,
                          .timeout = own_.timeout * own_.plan.timeout_factor,
                          .connect_timeout = own_.timeout,
                          .silence = own_.timeout,
                          .max_requests = own_.plan.max_requests};
  for (uint32_t n = 1; n <= own_.nodes.size(); ++n) options.seeds.push_back(own_.nodes.address(n));
  return options;
}

}  // namespace mneme::sim
