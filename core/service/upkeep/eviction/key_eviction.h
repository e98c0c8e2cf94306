// Deletes keys to keep the cluster within its bounds. The leader of the shard map does that for all shards, so a cold
// key of one shard goes before a hot key of another. A round:
//
//   1. Ask all nodes for their sizes (data_census.h), which gives the excess (excess.h).
//   2. Sample the shards (core/kv/upkeep/eviction.h). The range of scan positions moves on with each round.
//   3. Rank the sample by the policy; for LRU and LFU, ask all nodes when they have used its keys.
//   4. Confirm by a read of the meta group that the policy still holds.
//   5. Evict the worst sixth. A shard skips keys that have changed since step 2, so no key is evicted by a policy that
//      had ended before the key was written.
//
// A lost answer only worsens the choice, and a new leader needs no state.
#pragma once

#include "core/kv/upkeep/eviction.h"
#include "core/service/transactions/shard_calls.h"
#include "core/service/upkeep/eviction/data_census.h"

namespace mneme::node {

class KeyEviction {
 public:
  // All references outlive this object.
  KeyEviction(Clients& clients, ShardCalls& calls) : census(clients), local_(clients.local), calls_(calls) {}

  // The fiber of each node. Returns when the map has neither a policy nor a bound.
  void run();

  DataCensus census;

 private:
  struct Candidate {
    GroupId group;
    kv::Sample::Key key;
  };
  struct Round {
    shard::Eviction settings;
    DataSizes sizes;
    Excess excess;
    kv::SampleChoice choice = kv::SampleChoice::kAny;
    size_t victims = 0;     // The number of keys to evict.
    bool sees_all = false;  // the sample has all keys that the policy allows, or the first of them
    ShardBatches replies;   // Owns the names of the candidates.
    std::map<GroupId, LogIndex> sampled_at;
    std::vector<Candidate> candidates;
  };

  // These suspend. run_round() returns the pause before the next one.
  Duration run_round();
  void sample(Round& round);
  void rank(Round& round);
  bool still_holds(const shard::Eviction& settings);
  kv::Evicted evict(const Round& round);

  void judge(const Round& round, uint64_t freed_bytes);
  Instant deadline() const { return local_.env.clock.now() + local_.config.election_timeout; }

  const LocalNode& local_;
  ShardCalls& calls_;
  DataVerdict verdict_;         // The verdict of the last round.
  uint32_t position_ = 0;       // The scan position at which the next sample begins.
  uint64_t bytes_per_key_ = 0;  // The mean size of the last victims; 0 if there were none.
};

}  // namespace mneme::node
