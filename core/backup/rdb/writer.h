// Writes a generation of a backup as an RDB file (format.h), in little memory however large a value is.
//
// The file has the version of Redis 7.0, unless a hash has fields that expire; then it has that of Valkey 9.
#pragma once

#include <optional>
#include <utility>

#include "core/backup/catalogue.h"
#include "core/backup/progress.h"
#include "core/env/env.h"

namespace mneme::backup::rdb {

// The server that is to load the file.
struct TargetServer {
  bool is_valkey = false;               // otherwise Redis
  std::pair<int64_t, int64_t> release;  // major and minor

  bool is_from(int64_t major, int64_t minor) const { return release >= std::pair(major, minor); }
};

struct Written {
  uint16_t version = 0;
  uint64_t keys = 0;
  uint64_t documents = 0;  // among the keys; a server needs a module for them
  uint64_t libraries = 0;
  std::vector<std::string> indexes;  // The names of the search indexes, which the file cannot hold.
  uint64_t bytes = 0;
  uint64_t timed_hashes = 0;  // Hashes with fields that expire. They decide the version.
  std::string first_timed_hash;
};

using Sink = std::function<Result<void>(std::string_view bytes)>;
using KeyCheck = std::function<Result<void>(uint8_t database, std::string_view name)>;
// The generation must be in the root of Env::disk, and verified. Suspends. Returns the errors of the sink, of `check`
// and of a ShardReader. Fails with kInvalid if the target cannot load some key, or there is no target and the form of a
// stream depends on it.
Result<Written> write(Env& env, const Catalogue& generation, const std::optional<TargetServer>& target,
                      const KeyCheck& check, const Sink& sink, const Progress& progress);

}  // namespace mneme::backup::rdb
