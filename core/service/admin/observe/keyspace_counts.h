// The counts of INFO keyspace. They cover the same shards as DBSIZE, KEYS and SCAN, because tools ask INFO which
// databases exist, and then scan only those.
#pragma once

#include <array>

#include "core/kv/state/database_counts.h"
#include "core/service/server/server.h"

namespace mneme::node {

using KeyspaceCounts = std::array<kv::DatabaseCounts, limits::kMaxDatabases>;

// Reads the counts from the shards' leaders, so they include every acknowledged write. Fails with kUnavailable if a
// shard does not answer within `timeout`. Suspends.
Result<KeyspaceCounts> read_keyspace_counts(Server& server, Duration timeout);
// The counts of this node's replicas, which may be behind, and may lack shards.
[[nodiscard]] KeyspaceCounts local_keyspace_counts(const Server& server);

}  // namespace mneme::node
