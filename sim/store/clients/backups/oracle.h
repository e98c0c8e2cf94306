// Judges backups, and the clusters that were restored from them. Each function returns kCorrupt for a violation.
#pragma once

#include <map>
#include <set>

#include "core/backup/catalogue.h"
#include "core/env/env.h"
#include "sim/store/cluster/agreed_logs.h"
#include "sim/store/model/finding.h"

namespace mneme::sim {

// Each shard must have the digest that replicas had at its index, and that index must not be before `at_start`.
// backup::verify() proves that the files have this digest.
Result<void> judge_backup(const backup::Catalogue& catalogue, const AgreedLogs& logs, const LogEnds& at_start);

// The data of a backup, in a form that does not depend on shards, files or log time.
struct BackupContents {
  struct Key {
    uint64_t hash = 0;      // Covers the type and the value.
    int64_t expiry_ms = 0;  // Unix time; 0: never
    bool operator==(const Key&) const = default;
  };
  std::map<std::pair<int, std::string>, Key> keys;  // Indexed by database and name.
  // For each script's SHA-1 or library's entry, the number of shards that have it.
  std::map<std::string, size_t> loaded_scripts;
  std::set<std::string> scripts_to_restore;  // The loaded scripts of all shards, and the libraries of the first shard.
  backup::Catalogue catalogue;
};
// Reads the backup on Env::disk, and checks that the accounts of kBankOverShards add up to 0. Suspends.
Result<BackupContents> read_contents(Env& env);

// `restored`: a backup of the cluster into which `saved` was restored. It must be equal, except for expired keys.
Result<void> judge_restore(const BackupContents& saved, const BackupContents& restored);

}  // namespace mneme::sim
