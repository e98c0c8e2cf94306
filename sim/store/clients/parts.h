// The parts of a kv run that use the cluster beside the planned clients. Each is described in its file.
#pragma once

#include "sim/store/faults/faults.h"

namespace mneme::sim {

PartPtr make_operator(KvFaults& faults);
PartPtr make_idle_clients(KvCluster& cluster);
PartPtr make_administrators(KvCluster& cluster);
PartPtr make_setting_changes(KvCluster& cluster);
// `must_succeed` tells whether the cluster is intact enough to serve. With `may_evict_any_key`, keys without a time to
// live may be evicted, too.
PartPtr make_cache_users(KvCluster& cluster, std::function<bool()> must_succeed, bool may_evict_any_key);
PartPtr make_reshard_users(KvFaults& faults, std::function<bool()> must_succeed);
// `must_succeed`: whether the cluster is intact enough for a backup.
PartPtr make_backups(KvCluster& cluster, std::function<bool()> must_succeed);
PartPtr make_recoveries(KvFaults& faults);

}  // namespace mneme::sim
