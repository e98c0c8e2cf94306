// Holds back the writes that add data while the cluster is above its bound (core/shard/eviction.h).
//
//   bound.take(verdict);        // whenever the leader of the shard map has measured the cluster
//   if (!bound.admits()) ...    // before a write: refuse it. May suspend
//
// While keys can be evicted, a write waits for the eviction, so a burst causes no errors. Without a recent verdict, the
// node uses the sizes of its own replicas.
#pragma once

#include "core/cluster/config.h"
#include "core/cluster/map_cache.h"
#include "core/fiber/sync.h"
#include "core/replica/replica_table.h"

namespace mneme::node {

inline constexpr std::string_view kAboveMaxData =
    "OOM command not allowed when the data exceeds 'max-data' and no key can be evicted; delete keys, or change "
    "max-data or maxmemory-policy";

// The size up to which the data may exceed `bound` before writes wait for eviction.
constexpr uint64_t ceiling_above(uint64_t bound) { return bound + std::min(bound / 10, UINT64_MAX - bound); }

// Encoded as three u64 and a u8.
struct DataVerdict {
  uint64_t revision = 0;          // The revision of the shard::Eviction settings that the verdict used.
  uint64_t bytes = 0;             // The size of all shards.
  uint64_t ceiling = UINT64_MAX;  // Above this size, no write may add data.
  bool can_evict = false;
};

class DataBound {
 public:
  // All references outlive this object.
  DataBound(Env& env, const Config& config, const MapCache& map, const replica::ReplicaTable& replicas)
      : env_(env), config_(config), map_(map), replicas_(replicas), changed_(env.scheduler) {}

  void take(const DataVerdict& verdict);
  [[nodiscard]] bool admits() { return !map_.map().eviction().is_on() || wait_for_room(); }
  bool is_exceeded() const { return bytes() > current().ceiling; }
  // True if the data exceeds the bound, and eviction is impossible or was recently too slow for a write.
  bool refuses_writes() const;
  // The size of all shards, as far as this node knows. Without a policy or a bound, only that of its own replicas.
  uint64_t bytes() const;

 private:
  DataVerdict current() const;
  uint64_t own_bytes() const;
  bool wait_for_room();

  Env& env_;
  const Config& config_;
  const MapCache& map_;
  const replica::ReplicaTable& replicas_;
  DataVerdict verdict_;
  Instant stale_at_{INT64_MIN};   // When `verdict_` becomes too old to use.
  Instant gives_up_at_ = kNever;  // When waiting writes fail, unless eviction makes progress.
  Instant refused_at_{INT64_MIN};
  mutable uint64_t own_bytes_ = 0;
  mutable Instant summed_at_{INT64_MIN};
  fiber::Condition changed_;
};

}  // namespace mneme::node
