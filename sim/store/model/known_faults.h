// Faults of the store that are known and not fixed yet. Each switches off only the check that would report it, and
// docs/internals/DETECTION.md lists them. A fix deletes its constant.
#pragma once

namespace mneme::sim {

// The events of a transaction across shards leave its coordinator, not the shard of each key. So the events of a later
// change can overtake them: those of the key's expiry, or of a waiting client's pop.
inline constexpr bool kEventsAcrossShardsLackOrder = true;
// In a cluster, a client that tracks with BCAST may hear of its own write only after the reply.
inline constexpr bool kBroadcastOfOwnWriteIsLate = true;

}  // namespace mneme::sim
