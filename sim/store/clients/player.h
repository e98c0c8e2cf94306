// Plays transcripts (transcript.h) against the nodes of a kv run. Each play gets new connections and new keys, and
// draws whether it pipelines, sends inline commands, and pauses in the middle of requests.
//
// All methods but draw() and draw_sample() suspend. They run in the process whose Env the constructor got.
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

  // Plays as many built-in transcripts as the option `transcripts` says, spread over the time of the faults.
  // Interrupted plays are not repeated. kCorrupt: a reply is wrong.
  Result<void> play_during_faults();

  // The rest is for a healed cluster.

  // One attempt. `machine`: 0 is any that serves. The result is that of sim::play().
  Result<uint64_t> play(const Transcript& transcript, uint32_t machine = 0);
  // Calls `attempt` until it succeeds, fails with kCorrupt, or the time is up: `heal_timeout`, and twice `lost_after`
  // for operations that wait for a dead node. Returns its last result.
  Result<void> repeat(const std::function<Result<void>()>& attempt);
  // Repeats interrupted plays, so the transcript must complete. All attempts send it in the same way; otherwise a node
  // that never answers a pipeline would pass with the first attempt that has none. They go to the same node, so the
  // last one undoes the settings of the others.
  Result<void> complete(const Transcript& transcript, uint32_t machine = 0);
  // Built-in transcripts for an audit. Each has a fixed chance, so a new transcript does not make others rarer.
  std::vector<const Transcript*> draw_sample();
  // A number below `count`.
  size_t draw(size_t count);
  void sleep_for(Duration duration) { env_.clock.sleep_for(env_.scheduler, duration); }

 private:
  struct Way {
    PlayOptions options;
    uint64_t placement;  // further connections go to the nodes in turn, from this one on
  };
  Result<uint64_t> play(const Transcript& transcript, uint32_t machine, Duration timeout);
  Way draw_way();
  bool await_start(uint32_t machine);

  Env& env_;
  World& world_;
  const Options& options_;
  const KvNodes& nodes_;
  const KvCluster& cluster_;
  std::optional<Way> way_;  // how complete() sends all its attempts; otherwise each play draws its own
  uint64_t plays_ = 0;
  uint64_t draws_ = 0;  // since the last play began
};

}  // namespace mneme::sim
