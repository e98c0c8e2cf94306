#include "core/service/admin/config/eviction_settings.h"

#include <fmt/format.h>

#include "core/base/size.h"
#include "core/control/reconciler.h"

namespace mneme::node {

Result<void> change_eviction(Server& server, const EvictionChange& change) {
  const LocalNode& local = server.local;
  const Instant deadline = local.env.clock.now() + local.config.request_timeout;
  const auto await_map = [&](const auto& has_arrived) {
    while (!has_arrived() && local.env.clock.now() < deadline) local.map.wait_for_change(local.map.version(), deadline);
    return has_arrived();
  };
  if (!local.ready) return fail(ErrorCode::kUnavailable, "the node is starting");
  for (;;) {
    const shard::Eviction now = local.map.map().eviction();
    const shard::SetEviction command{now.revision, change.policy.value_or(now.policy),
                                     change.max_data.value_or(now.max_data)};
    const Result<shard::Answer> answer = TRY(server.reconciler.tell({command}, deadline)).front();
    if (answer && command.policy == now.policy && command.max_data == now.max_data) return {};
    const bool has_newer_map = await_map([&] { return local.map.map().eviction().revision != now.revision; });
    if (!answer && !has_newer_map) return std::unexpected(answer.error());
    if (!answer) continue;
    env::log(local.env.trace, env::Level::kNotice, "shard", "the cluster now has maxmemory-policy {} and max-data {}",
             shard::name_of(command.policy), command.max_data);
    return {};
  }
}

void tell_eviction_flags(Server& server) {
  const Config& config = server.local.config;
  EvictionChange change{.policy = shard::parse_eviction_policy(config.eviction_policy)};
  if (const Result<uint64_t> bytes = parse_size(config.max_data, limits::kMiB)) change.max_data = *bytes;
  while (!change_eviction(server, change))
    server.local.env.clock.sleep_for(server.local.env.scheduler, config.heartbeat_interval);
}

}  // namespace mneme::node
