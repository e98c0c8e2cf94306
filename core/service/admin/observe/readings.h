// The values that INFO, MNEME.STATUS and the metrics compute from a node's state when they are asked.
#pragma once

#include <map>
#include <optional>
#include <string_view>
#include <vector>

#include "core/service/clients/clients.h"

namespace mneme::node {

// Sums and maxima over all replicas on this node.
struct Readings {
  size_t leading = 0;
  size_t leaderless = 0;  // Replicas that know no leader.
  size_t suspect = 0;
  size_t checkpointing = 0;
  uint64_t apply_lag = 0;  // The max number of entries that a replica has committed and not applied.
  // For each other node, the max number of committed entries that it lacks in a group that this node leads.
  std::map<NodeId, uint64_t> follower_lag;
  // The next two cover followers on live nodes that catch up in groups that this node leads.
  uint64_t catch_up_bytes = 0;  // still to send
  size_t stalled_catch_ups = 0;
  uint64_t retained_log_bytes = 0;
  uint64_t keys = 0;
  uint64_t cached_keys = 0;
  uint64_t evicted_keys = 0;
  uint64_t led_keys = 0;  // Keys in the shards that this node leads.
  size_t max_runs = 0;
  uint64_t compaction_debt_bytes = 0;
  size_t session_bytes = 0;
  size_t script_bytes = 0;
  // The next three cover the shards that this node leads.
  size_t locked_keys = 0;
  size_t commit_records = 0;
  int64_t oldest_lock_ms = 0;
};
[[nodiscard]] Readings take_readings(const Clients& clients);

// Returns the age of the replica's oldest lock, or 0 if it has none.
[[nodiscard]] int64_t oldest_lock_ms(const replica::Replica& replica, Instant now);

struct DiskHealth {
  bool is_full = false;
  Duration slow_sync{0};               // see SyncWatch::slowest(); 0: the disk is not slow
  std::optional<uint64_t> free_bytes;  // Nullopt if unknown.
};
[[nodiscard]] DiskHealth disk_health(const Clients& clients);

// A way in which a running node can be sick (core/transport/symptoms.h), by its name in MNEME.STATUS and the metrics.
struct SickState {
  std::string_view name;
  bool holds = false;
};
[[nodiscard]] std::vector<SickState> sick_states(const Clients& clients);

[[nodiscard]] size_t blocked_clients(const Clients& clients);
// The memory of messages that wait to be sent to other nodes.
[[nodiscard]] size_t peer_queue_bytes(const Clients& clients);

// A number of at least 0 with six decimals: 2500 gives "0.002500".
[[nodiscard]] inline std::string millionths(int64_t count) {
  return fmt::format("{}.{:06}", count / 1'000'000, count % 1'000'000);
}

}  // namespace mneme::node
