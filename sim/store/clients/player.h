// Plays transcripts (transcript.h) against the nodes of a kv run. Each play gets new connections and new keys, and
// draws whether it pipelines, sends inline commands, and pauses in the middle of requests.
//
// All methods but draw() suspend. They run in the process whose Env the constructor got.
#pragma once

#include <functional>
#include <optional>

#include "sim/store/clients/transcript.h"
#include "sim/store/cluster/cluster.h"

namespace mneme::sim {

class KvPlayer {
 public:
  // All references outlive the player.
  KvPlayer(Env& env, World& world, const Options& options, const KvNodes& nodes, const KvCluster& cluster)
      : env_(env), world_(world), options_(options), nodes_(nodes), cluster_(cluster) {}

  // One attempt. `machine`: 0 is any that serves. The result is that of sim::play().
  Result<uint64_t> play(const Transcript& transcript, uint32_t machine = 0);
  // Calls `attempt` until it succeeds, fails with kCorrupt, or the time is up: `heal_timeout`, and twice `lost_after`
  // for operations that wait for a dead node. Returns its last result.
  Result<void> repeat(const std::function<Result<void>()>& attempt);
  // Repeats interrupted plays, so the transcript must complete. All attempts send it in the same way; otherwise a node
  // that never answers a pipeline would pass with the first attempt that has none. They go to the same node, so the
  // last one undoes the settings of the others.
  Result<void> complete(const Transcript& transcript, uint32_t machine = 0);
  // A number below `count`.
  size_t draw(size_t count);
  void sleep_for(Duration duration) { env_.clock.sleep_for(env_.scheduler, duration); }

 private:
  PlayOptions draw_way();

  Env& env_;
  World& world_;
  const Options& options_;
  const KvNodes& nodes_;
  const KvCluster& cluster_;
  std::optional<PlayOptions> way_;  // how complete() sends all its attempts; otherwise each play draws its own
  uint64_t plays_ = 0;
  uint64_t draws_ = 0;  // since the last play began
};

}  // namespace mneme::sim
