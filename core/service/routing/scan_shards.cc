#include "core/service/routing/scan_shards.h"

#include "core/protocol/reply.h"
#include "core/service/routing/scan.h"

namespace mneme::node {

void scan_shards(Env& env, const MapCache& map, const ShardFilter& covers, replica::Request& request,
                 RequestBudget& budget, const std::function<void(replica::Request&)>& attempt) {
  using replica::Outcome;
  auto refuse = [&](std::string_view error) {
    request.settle(Outcome::kDone, {});
    protocol::put_error(request.text, error);
  };
  // A script that calls SCAN once expects as many keys as it has asked for, and all shards are waiting anyway.
  const size_t max_asks = request.meta.has_shard_lock ? SIZE_MAX : env.tuning.scan_asks;
  const auto open = [&] { return Scan::open(request.args(), max_asks, map.map().layout().number); };
  auto scan = open();
  if (!scan) return refuse(scan.error().message);
  // One attempt for each next(): after a change of the map, next() may name another shard or other slots.
  while (const std::optional<Scan::Ask> ask = scan->next(map.map(), covers)) {
    replica::Request part(*ask->spec, ask->args, request.meta.for_read());
    part.slot = ask->slot;
    attempt(part);
    if (part.outcome != Outcome::kDone || part.refusal.is_blocker()) {
      if (!budget.retry()) return request.settle(Outcome::kNotDone, part.text);
    } else if (part.refusal.is(kv::Refusal::kWrongShard)) {
      return request.settle(Outcome::kNotDone, "a shard no longer has its slots, or its lock");
    } else if (part.refusal.is(kv::Refusal::kRestoring)) {
      return refuse(kv::error_message_of(part.refusal));
    } else if (auto taken = scan->take(part.text); !taken) {
      return refuse(fmt::format("ERR {}", taken.error().message));
    }
    if (scan->layout() != map.map().layout().number) scan = open();
  }
  request.settle(Outcome::kDone, {});
  scan->answer(request.text);
}

}  // namespace mneme::node
