#include "sim/store/audit/small_node/small_node.h"

#include <fmt/format.h>

#include "core/fiber/scope.h"
#include "core/node/node.h"
#include "sim/store/plan/limits.h"

namespace mneme::sim {

namespace {

Result<void> examine_small_node(Env& env, const env::Address& node, KvPlayer& player) {
  for (const std::string_view lines : small_node_transcripts()) {
    if (player.draw(2) == 0) continue;
    TRY(play_at(env, node, lines));
    TRY(play_at(env, node, "FLUSHALL -> +OK"));
  }
  return player.draw(2) == 0 ? audit_library(env, node) : Result<void>();
}

}  // namespace

Result<void> play_at(Env& env, const env::Address& node, std::string_view lines, size_t pipeline) {
  auto connect = [&](size_t) { return RespConnection::open(env, node, 10s); };
  TRY(play(env, connect, transcript_of(lines), {.tag = "s", .pipeline = pipeline}));
  return {};
}

Result<void> with_single_node(Env& own, Tuning tuning, const node::Config& config, KvPlayer& player,
                              const NodeCheck& check) {
  // Lower values would refuse some of the commands.
  tuning.max_sessions = kRealTuning.max_sessions;
  tuning.waiting_reads = kRealTuning.waiting_reads;
  Env env = with_tuning(own, tuning);
  return fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) -> Result<void> {
    scope.spawn_daemon("small node", [&] { return node::run_node(env, config); });
    TRY(player.repeat([&] { return play_at(env, config.listen, "FLUSHALL -> +OK"); }));
    return check(env, config.listen);
  });
}

Result<void> audit_small_node(Env& own, const env::Address& address, const Tuning& tuning, KvPlayer& player) {
  Tuning small = with_reply_limits(tuning);
  // The format fixes the size of a filter's page, so only many bits for each key make several pages.
  if (player.draw(4) == 0) small.filter_bits = 2048;
  const node::Config config{.listen = address,
                            .segment_bytes = 64 * limits::kKiB,
                            .checkpoint_log_bytes = 4 * limits::kKiB,
                            .max_memory_bytes = 32 * limits::kKiB};
  Result<void> result = with_single_node(own, small, config, player, [&](Env& env, const env::Address& node) {
    return examine_small_node(env, node, player);
  });
  if (!result) result.error().message = fmt::format("at a node with small limits, {}", result.error().message);
  return result;
}

}  // namespace mneme::sim
