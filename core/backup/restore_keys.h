// Brings some keys of the backup in the root of Env::disk into a cluster that clients are using.
//
// Each key appears whole, in one log entry, which also decides whether the key is missing. A value that is too large
// for one command is built under a temporary name in the key's slot, and then renamed. That name has a time to live, so
// an interrupted restore leaves nothing for long. Users, scripts and functions stay as they are.
#pragma once

#include "core/backup/restore.h"

namespace mneme::backup {

struct KeyChoice {
  enum class Mode : uint8_t { kEmptyCluster, kMissing, kReplace };

  Mode mode = Mode::kEmptyCluster;
  std::string pattern = "*";  // A glob pattern, like that of KEYS.
  std::optional<uint8_t> database;
  bool is_dry_run = false;  // only count
  std::string prefix{};     // goes before the name of each chosen key
};

struct RestoredKeys {
  static constexpr size_t kExamples = 10;

  Catalogue catalogue;
  // Each chosen key is counted in one of these three.
  uint64_t restored = 0;
  uint64_t existing = 0;  // Keys that the cluster has already, and that were left alone.
  uint64_t expired = 0;
  std::vector<std::string> examples;  // the first restored keys
};

// Suspends. Fails with kRefused if the mode needs an empty cluster, the keys exceed its max-data, or its version is too
// low. Also returns the errors of reader.h and remote.h.
Result<RestoredKeys> restore_keys(Env& env, const Access& access, const KeyChoice& choice, const SendOptions& options,
                                  const Progress& progress);

}  // namespace mneme::backup
