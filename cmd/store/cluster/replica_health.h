// What the tools say about shards that lack healthy replicas, and about the transfers that repair them.
#pragma once

#include <string>
#include <vector>

#include "cmd/store/cluster_asker.h"

namespace mneme::cmd {

inline constexpr uint64_t kNoticeableLag = 10'000;  // in log entries; replicas that lag more are a problem to report

// The voters that answer and have the leader's recent entries. `shard` is an element of the map's shards.
size_t healthy_replicas(const Survey& all, const Json& shard);
// The group leader's report on the transfer to the node (core/service/admin/status.h), or null if there is none.
const Json* transfer_to(const Survey& all, uint64_t node, uint64_t group);

// A message for each replica that lags or gets a transfer, and one if the shard has too few voters.
std::vector<std::string> replica_troubles(const Survey& all, const Json& shard);
// True if a shard has fewer healthy replicas than configured, or a transfer makes no headway.
bool lacks_replicas(const Survey& all);
// Sums up all transfers, such as "1.2 GB to send, about 40 s left". Returns an empty string if there is none.
std::string progress_of_transfers(const Survey& all);

// Such as "about 40 s left" or "about 12 min left".
std::string time_left(uint64_t seconds);
// What to do about a node that is lost.
std::string replacement_advice(const Json& map, uint64_t node);

}  // namespace mneme::cmd
