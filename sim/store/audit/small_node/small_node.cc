#include "sim/store/audit/small_node/small_node.h"

#include <fmt/format.h>

#include "core/fiber/scope.h"
#include "core/node/node.h"
#include "sim/store/plan/limits.h"

namespace mneme::sim {

namespace {

Result<void> play_at(Env& env, const env::Address& node, std::string_view lines) {
  auto connect = [&](size_t) { return RespConnection::open(env, node, 10s); };
  TRY(play(env, connect, transcript_of(lines), {.tag = "s"}));
  return {};
}

Result<void> examine_small_node(Env& env, const env::Address& node, KvPlayer& player) {
  auto flush = [&] { return play_at(env, node, "FLUSHALL -> +OK"); };
  TRY(player.repeat(flush));  // until the node has founded its cluster
  for (const std::string_view lines : small_node_transcripts()) {
    if (player.draw(2) == 0) continue;
    TRY(play_at(env, node, lines));
    TRY(flush());
  }
  return player.draw(2) == 0 ? audit_library(env, node) : Result<void>();
}

}  // namespace

Result<void> audit_small_node(Env& own, const env::Address& address, const Tuning& tuning, KvPlayer& player) {
  Tuning small = with_reply_limits(tuning);
  // Lower values would refuse some of the commands.
  small.max_sessions = kRealTuning.max_sessions;
  small.waiting_reads = kRealTuning.waiting_reads;
  // The format fixes the size of a filter's page, so only many bits for each key make several pages.
  if (player.draw(4) == 0) small.filter_bits = 2048;
  Env env = with_tuning(own, small);
  const node::Config config{.listen = address,
                            .segment_bytes = 64 * limits::kKiB,
                            .checkpoint_log_bytes = 4 * limits::kKiB,
                            .max_memory_bytes = 32 * limits::kKiB};
  Result<void> result = fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) {
    scope.spawn_daemon("small node", [&] { return node::run_node(env, config); });
    return examine_small_node(env, address, player);
  });
  if (!result) result.error().message = fmt::format("at a node with small limits, {}", result.error().message);
  return result;
}

}  // namespace mneme::sim
