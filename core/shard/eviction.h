// The bound on the cluster's data and the policy that keeps it, as the shard map stores them.
//
// core/service/upkeep/eviction carries the policy out.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

namespace mneme::shard {

// The numbers are stored.
enum class EvictionPolicy : uint8_t {
  kNone = 1,
  kAllLru,
  kAllLfu,
  kAllRandom,
  kVolatileLru,
  kVolatileLfu,
  kVolatileRandom,
  kVolatileTtl,
};

// The names are Valkey's, in the order of the policies.
inline constexpr std::string_view kEvictionPolicies[] = {"noeviction",      "allkeys-lru",  "allkeys-lfu",
                                                         "allkeys-random",  "volatile-lru", "volatile-lfu",
                                                         "volatile-random", "volatile-ttl"};
[[nodiscard]] std::string_view name_of(EvictionPolicy policy);
[[nodiscard]] std::optional<EvictionPolicy> parse_eviction_policy(std::string_view name);  // in any case

struct Eviction {
  uint64_t revision = 0;  // rises by one with each change
  EvictionPolicy policy = EvictionPolicy::kNone;
  // The max size of the keys of all shards, as MEMORY USAGE counts them. With 0, only the disks bound them.
  uint64_t max_data = 0;

  bool operator==(const Eviction&) const = default;

  bool evicts() const { return policy != EvictionPolicy::kNone; }
  bool is_on() const { return evicts() || max_data != 0; }
  bool needs_expiry() const { return policy >= EvictionPolicy::kVolatileLru; }
  bool counts_uses() const { return policy == EvictionPolicy::kAllLfu || policy == EvictionPolicy::kVolatileLfu; }
  bool needs_uses() const {
    return counts_uses() || policy == EvictionPolicy::kAllLru || policy == EvictionPolicy::kVolatileLru;
  }
};

}  // namespace mneme::shard
