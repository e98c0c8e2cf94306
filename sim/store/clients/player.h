// Plays transcripts (transcript.h) against the nodes of a kv run. Each play gets new connections and new keys, and
// draws whether it pipelines, sends inline commands, and pauses in the middle of requests.
//
// All methods that return a Result suspend. They run in the process whose Env the constructor got.
#pragma once

#include "sim/store/clients/transcript.h"
#include "sim/store/cluster/part.h"

namespace mneme::sim {

class KvPlayer : public ClusterView {
 public:
  KvPlayer(Env& env, KvCluster& cluster) : ClusterView(cluster), env_(env) {}

  KvCluster& cluster() const { return cluster_; }
  Env& env() const { return env_; }

  // One attempt. `machine`: 0 is any that serves. The result is that of sim::play().
  Result<uint64_t> play(const Transcript& transcript, uint32_t machine = 0) {
    const std::vector<uint32_t> serving = cluster_.serving();
    if (machine == 0 && serving.empty()) return fail(ErrorCode::kUnavailable, "no node runs");
    if (machine == 0) machine = serving[draw(serving.size())];
    const uint32_t self = env_.scheduler.current().actor();
    PlayOptions way = way_ ? *way_ : draw_way();
    way.tag = fmt::format("t{}.{}.{}", self, world_.machine(self).boots(), plays_++);
    draws_ = 0;
    const Duration timeout = duration_of(KvOption::request_timeout) + 2s;
    auto connect = [&](size_t) { return RespConnection::open(env_, nodes_.address(machine), timeout); };
    auto result = sim::play(env_, connect, transcript, way);
    if (!result) result.error().message = fmt::format("at n{}, {}", machine, result.error().message);
    if (world_.trace().recording())
      world_.trace().record(
          self, "transcript",
          fmt::format("{:.60}: {}", transcript.lines[0].request, result ? "all replies match" : result.error().message),
          env::Level::kInfo);
    return result;
  }

  // Calls `attempt` until it succeeds, fails with kCorrupt, or the time is up: `heal_timeout`, and twice `lost_after`
  // for operations that wait for a dead node. It counts from the first failure, because an attempt may do much work
  // before it meets trouble. Returns the last result.
  Result<void> repeat(const std::function<Result<void>()>& attempt) {
    const int64_t timeout_ms = options_[WorldOption::heal_timeout] + 2 * options_[KvOption::lost_after];
    for (std::optional<WorldTime> deadline;;) {
      Result<void> result = attempt();
      if (!deadline) deadline = world_.now() + timeout_ms * kMillisecond;
      if (result || result.error().code == ErrorCode::kCorrupt || world_.now() >= *deadline) return result;
      sleep_for(env_, 2 * duration_of(KvOption::heartbeat));
    }
  }

  // Repeats interrupted plays, so the transcript must complete. All attempts send it in the same way; otherwise a node
  // that never answers a pipeline would pass with the first attempt that has none. They go to the same node, so the
  // last one undoes the settings of the others.
  Result<void> complete(const Transcript& transcript, uint32_t machine = 0) {
    way_ = draw_way();
    Result<void> result = repeat([&]() -> Result<void> {
      const std::vector<uint32_t> serving = cluster_.serving();
      if (!serving.empty() && (machine == 0 || !cluster_.is_serving(machine))) machine = serving[draw(serving.size())];
      return error_of(play(transcript, machine));
    });
    way_.reset();
    return result;
  }

  // The version of the agreed shard map, if all serving nodes and their replicas agree with it, and no operation is
  // pending. Otherwise 0.
  uint64_t common_map() const {
    for (const uint32_t n : cluster_.serving()) {
      const node::Server* node = node_on(n);
      if (!node || !node->local.ready || node->local.map.version() != map_.version()) return 0;
      for (const auto& [group, shard] : map_.shards()) {
        const shard::Report& report = shard.last_report;
        if (shard.pending() || !report.leader || !node->local.peers.liveness.seems_alive(report.leader)) return 0;
        if (!member_on(shard.configuration(), nodes_.id(n))) continue;
        const replica::Replica* own = node->local.replicas.find(group);
        if (!own || own->machine().shard().epoch != shard.epoch() || own->raft().status().term != report.term ||
            own->raft().status().leader.node() != report.leader)
          return 0;
      }
    }
    return map_.version();
  }

  // A number below `count`.
  size_t draw(size_t count) {
    const uint32_t self = env_.scheduler.current().actor();
    return Fate::scale(
        world_.choose(Choice::kClient, self, plays_, 100 + ++draws_ + (world_.machine(self).boots() << 20)), count);
  }

 private:
  PlayOptions draw_way() {
    constexpr size_t kPipelines[] = {1, 4, 12, 12, 40, 40, 100, 100};
    return {.pipeline = kPipelines[draw(std::size(kPipelines))],
            .as_inline = draw(4) == 0,
            .cut = draw(4) == 0 ? draw(UINT32_MAX) : 0};
  }

  Env& env_;
  std::optional<PlayOptions> way_;  // how complete() sends all its attempts; otherwise each play draws its own
  uint64_t plays_ = 0;
  uint64_t draws_ = 0;  // since the last play began
};

}  // namespace mneme::sim
