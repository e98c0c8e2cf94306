// Two administrators change one user during the faults, at the same moments and through any nodes. Each change adds a
// pattern of keys.
//
//   - The agreed shard map has the pattern of every acknowledged change, so no change overwrites another.
//   - The patterns that any node shows are the first ones of that map.
//   - When the faults have ended, every node shows all of them (views.h).
#pragma once

#include "sim/store/cluster/nodes.h"
#include "sim/world/world.h"

namespace mneme::sim {

// The program of their machine. Each makes as many changes as the option `user_changes` says. `map`: the
// agreed one. kCorrupt: a violation.
Result<void> change_users_during_faults(Env& env, World& world, const Options& options, const KvNodes& nodes,
                                        const shard::Map& map);

}  // namespace mneme::sim
