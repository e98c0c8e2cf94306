// Restores the users of a backup. A user that the cluster has already stays as it is there, so a restore never locks
// out its operator.
#pragma once

#include "core/backup/progress.h"
#include "core/backup/remote.h"

namespace mneme::backup {

// `saved` and `existing`: the lines of ACL LIST, from the backup and from the cluster before the restore. Returns the
// number of new users. Suspends.
Result<uint64_t> restore_users(RemoteCluster& cluster, const std::vector<std::string>& saved,
                               const std::vector<std::string>& existing, const Progress& progress);

}  // namespace mneme::backup
