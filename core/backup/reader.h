// Reads and verifies the backup in the root of a disk. Never writes.
//
//   const Catalogue catalogue = TRY(verify(env.disk, env.scheduler, progress));
//   ShardReader reader(env.disk, env.scheduler, catalogue.shards[0]);
//   TRY(reader.open());
//   TRY(reader.visit_keys([&](const SavedKey& key) { ...; return reader.visit_fields(key, ...); }));
//
// Needs little memory, however large a shard or a collection is. All functions suspend. kCorrupt: a file is damaged or
// missing, or the files do not have the state that the catalogue describes.
#pragma once

#include "core/backup/catalogue.h"
#include "core/backup/progress.h"
#include "core/kv/state/script_table.h"
#include "core/kv/table/collection_view.h"

namespace mneme::backup {

// Times are in the log time of the shard. The views are valid during the visit.
struct SavedKey {
  uint8_t database = 0;
  std::string_view name;
  kv::Value value;
};

class ShardReader {
 public:
  // The references outlive the reader.
  ShardReader(env::Disk& disk, fiber::Scheduler& scheduler, const SavedShard& saved);

  Result<void> open();
  // Checks the hash of each file, that the entries have the digest of the summary, and that a shard will accept them.
  Result<void> verify(const Progress& progress);

  // Both end at the visitor's first error. Keys that have expired and were not removed yet are visited, too.
  Result<void> visit_keys(const std::function<Result<void>(const SavedKey&)>& visitor);
  Result<void> visit_fields(const SavedKey& collection, const std::function<Result<void>(kv::FieldView)>& visitor);
  const kv::ScriptTable::Scripts& scripts() const { return scripts_; }

 private:
  std::unexpected<Error> damaged(std::string_view what) const;
  Result<void> verify_form(const SavedKey& key);

  const SavedShard& saved_;
  storage::FileStore files_;
  storage::Layers layers_;
  kv::ScriptTable::Scripts scripts_;
};

// Verifies all shards of one generation.
Result<void> verify_generation(env::Disk& disk, fiber::Scheduler& scheduler, const Catalogue& generation,
                               const Progress& progress);
// Verifies all generations. Can also fail with the errors of Catalogue::read().
Result<Catalogue> verify(env::Disk& disk, fiber::Scheduler& scheduler, const Progress& progress);

}  // namespace mneme::backup
