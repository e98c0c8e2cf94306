#include "core/backup/reader.h"

#include <fmt/format.h>

#include "core/env/env.h"
#include "core/kv/commands/restore/stored_form.h"
#include "core/kv/machine/checkpoint.h"
#include "core/kv/stored/listing.h"
#include "core/kv/stored/verify.h"
#include "core/kv/table/table.h"

namespace mneme::backup {

namespace {
constexpr uint64_t kKeysPerReport = 4096;
constexpr size_t kMaxCachedPageBytes = 16 * limits::kMiB;
}  // namespace

ShardReader::ShardReader(env::Disk& disk, fiber::Scheduler& scheduler, const SavedShard& saved)
    : saved_(saved),
      files_(disk, scheduler, kRealTuning,
             {.open_files = limits::kOwnSortedFiles, .max_page_bytes = kMaxCachedPageBytes}) {}

std::unexpected<Error> ShardReader::damaged(std::string_view what) const {
  return fail(ErrorCode::kCorrupt, fmt::format("shard {} is damaged: {}", saved_.group.value, what));
}

Result<void> ShardReader::open() {
  kv::StateMachine machine(kv::Resources(std::make_shared<kv::Cache>(kRealTuning, &files_)));
  TRY(kv::load(machine, saved_.manifest, files_));
  layers_.files = machine.table().files();
  scripts_ = machine.scripts().all();
  return {};
}

Result<void> ShardReader::visit_keys(const std::function<Result<void>(const SavedKey&)>& visitor) {
  const kv::Ownership ownership = saved_.manifest.summary.ownership();
  storage::Pace pace;
  Result<void> visited;
  TRY(kv::visit_key_entries(layers_, ownership, kv::kHeadEntries, kv::kHeadEntries, pace,
                            [&](const kv::KeyEntry& entry) {
                              visited = visitor({ownership.spaces.database_of(entry.space), entry.key, entry.value});
                              return visited.has_value();
                            }));
  return visited;
}

Result<void> ShardReader::visit_fields(const SavedKey& collection,
                                       const std::function<Result<void>(kv::FieldView)>& visitor) {
  const kv::Space space = saved_.manifest.summary.spaces[collection.database];
  storage::Pace pace;
  Result<void> visited;
  Result<void> read =
      kv::visit_stored_form(layers_, space, saved_.manifest.summary.shard.rules.slot_of(collection.name),
                            collection.value, pace, [&](kv::FieldView field) { return visited = visitor(field); });
  if (visited && !read && read.error().code == ErrorCode::kInvalid) return damaged(read.error().message);
  return read;
}

Result<void> ShardReader::verify_form(const SavedKey& key) {
  const kv::Kind kind = key.value.kind;
  auto expect = [&](bool is_valid) -> Result<void> {
    if (is_valid) return {};
    return damaged(fmt::format("a value of the type {} is malformed", kv::type_name(kind)));
  };
  if (kv::is_whole_string(kind)) return expect(kv::is_well_formed(kind, key.value.bytes));
  return visit_fields(key, [&](kv::FieldView field) { return expect(kv::is_well_formed(kind, field)); });
}

Result<void> ShardReader::verify(const Progress& progress) {
  const kv::Summary& summary = saved_.manifest.summary;
  progress.advanced(Phase::kVerifying, saved_.group, 0, summary.keys);
  for (const auto& file : layers_.files->files()) TRY(file->verify_bytes());
  storage::Pace pace;
  if (auto verified = kv::verify_entries(layers_, summary.ownership(), summary.slot_totals, pace); !verified)
    return verified.error().code == ErrorCode::kInvalid ? damaged(verified.error().message) : verified;
  uint64_t keys = 0;
  return visit_keys([&](const SavedKey& key) {
    if (++keys % kKeysPerReport == 0) progress.advanced(Phase::kVerifying, saved_.group, keys, summary.keys);
    return verify_form(key);
  });
}

Result<void> verify_generation(env::Disk& disk, fiber::Scheduler& scheduler, const Catalogue& generation,
                               const Progress& progress) {
  for (const SavedShard& saved : generation.shards) {
    ShardReader reader(disk, scheduler, saved);
    TRY(reader.open());
    TRY(reader.verify(progress));
  }
  return {};
}

Result<Catalogue> verify(env::Disk& disk, fiber::Scheduler& scheduler, const Progress& progress) {
  Catalogue catalogue = TRY(Catalogue::read(disk));
  TRY(catalogue.visit_generations([&](const Catalogue& one) -> Result<void> {
    const Result<void> verified = verify_generation(disk, scheduler, one, progress);
    if (verified) return {};
    const std::string place = catalogue.earlier.empty() ? "" : fmt::format("generation {}: ", one.generation);
    return fail(verified.error().code, place + verified.error().message);
  }));
  return catalogue;
}

}  // namespace mneme::backup
