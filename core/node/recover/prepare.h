// Turns a plan into the first state of the new cluster: its shard map, and one checkpoint for each group.
//
// Survivors keep their ids and addresses. All other nodes are marked as removed, so they exit if they return. Pending
// operations are dropped. All sessions end, so a client with a session learns that writes may be missing.
#pragma once

#include <map>

#include "core/node/recover/journal.h"
#include "core/node/recover/plan.h"

namespace mneme::node::recover {

// Writes only new sorted files, and returns the journal of each survivor. Suspends.
Result<std::map<NodeId, Journal>> prepare(Plan plan, const shard::Map& old_map, Survivors& survivors,
                                          const ShowProgress& progress);

}  // namespace mneme::node::recover
