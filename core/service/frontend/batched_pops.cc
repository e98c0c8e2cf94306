#include "core/service/frontend/batched_pops.h"

#include <algorithm>

#include "core/base/check.h"
#include "core/service/frontend/client_request.h"
#include "core/service/notify/blocking/blocking_command.h"
#include "core/store/probes.h"

namespace mneme::node {

bool BatchedPops::admit(const kv::CommandSpec& spec, kv::Args args) {
  const LocalNode& local = server_.local;
  const shard::Map& map = local.map.map();
  if (client_.commands == must_wait_ || spec.is(kv::kBlockOption)) return false;
  if (local.config.entry_version != 0) return false;
  // Tracking, CLIENT NO-ORDER and monitors would see a command twice, or out of order.
  if (client_.tracking != nullptr || client_.gives_up_order || !server_.monitoring.monitors.is_empty()) return false;

  // Only the leader knows whether the next element belongs to a client that is already blocked.
  const BlockingCommand command = *BlockingCommand::parse(spec, args);
  const GroupId group = map.owner_of_key(command.keys.front());
  bool is_free = local.replicas.has_leader_of(group) && command.awaited_bytes() <= local.env.tuning.awaited_bytes;
  kv::for_each_key(spec, args, [&](std::string_view key) { is_free = is_free && map.owner_of_key(key) == group; });
  const auto is_awaited = [this](std::string_view key) { return server_.notify.waiters.queues().has_blocked(key); };
  if (!is_free || std::ranges::any_of(command.keys, is_awaited)) return false;
  pops_.push_back({client_.commands, input_.position_of_command()});
  return true;
}

bool BatchedPops::may_follow(const kv::CommandSpec* spec) const {
  return spec != nullptr && spec->first_key != 0 && !spec->is(kv::kLocal) && !server_.clients.pause.is_on() &&
         server_.monitoring.monitors.is_empty();
}

void BatchedPops::end_batch(uint64_t unanswered) {
  server_.local.env.trace.reached(unanswered == 0 ? Probe::pop_served_in_batch : Probe::pop_taken_back);
  if (unanswered != 0) {
    const auto pop = std::ranges::find(pops_, unanswered, &Pop::number);
    CHECK(pop != pops_.end());
    input_.go_back_to(pop->position);
    server_.clients.stats.commands -= client_.commands - (unanswered - 1);
    client_.commands = unanswered - 1;
    must_wait_ = unanswered;
  }
  reuse(pops_, kKeptRequests);
}

}  // namespace mneme::node
