#include "core/backup/bucket.h"

#include <fmt/format.h>

#include "core/backup/folder.h"

namespace mneme::backup {

namespace {

Result<Bucket::Sizes> list_sorted_files(Bucket& bucket) { return bucket.list(std::string(storage::kSortedDirectory)); }

// Some servers ignore If-Match, and then two backups could remove each other's files.
Result<void> check_conditions(Bucket& bucket) {
  constexpr char kProbe[] = "LOCK";
  TRY(bucket.put(kProbe, "", std::nullopt));
  for (const std::string_view wrong_tag : {"", "\"0\""}) {
    Result<void> written = bucket.put(kProbe, "", wrong_tag);
    if (written)
      return fail(ErrorCode::kUnsupported,
                  "the server ignores conditional writes, which keep two backups apart; upgrade it, or back up into a "
                  "folder and copy that");
    if (written.error().code != ErrorCode::kBusy) return written;
  }
  return {};
}

}  // namespace

Result<BucketWriter> BucketWriter::open(Bucket& bucket, uint64_t nonce, const Progress& progress) {
  BucketWriter writer(bucket, nonce, progress);
  TRY(check_conditions(bucket));
  Result<Bucket::Object> stored = bucket.get(kCatalogueFile);
  if (!stored && stored.error().code == ErrorCode::kNotFound) return writer;
  const auto [bytes, tag] = TRY(std::move(stored));
  writer.earlier_ = TRY(Catalogue::decode(bytes));
  writer.earlier_tag_ = tag;
  const auto kept = TRY(writer.earlier_->kept_files());
  for (const auto& [name, size] : TRY(list_sorted_files(bucket)))
    if (const auto file = kept.find(storage::parse_file_name(name).number);
        file != kept.end() && file->second.bytes == size)
      writer.numbers_[content_number(file->second)] = file->first;
  return writer;
}

bool BucketWriter::has(storage::FileInfo& file) {
  const auto known = numbers_.find(content_number(file));
  file.number = known != numbers_.end() ? known->second : fold(content_number(file), nonce_) | 1;
  return known != numbers_.end();
}

Result<void> BucketWriter::add(const storage::FileInfo& file, const std::function<Result<std::string>()>& next_piece) {
  std::string bytes;
  while (bytes.size() < file.bytes) bytes += TRY(next_piece());
  storage::FileHash hash;
  hash.add(bytes);
  if (hash.value() != file.hash) return fail(ErrorCode::kCorrupt, "its bytes do not match their hash");
  TRY(bucket_.put(file.path(), bytes, std::nullopt));
  numbers_[content_number(file)] = file.number;
  return {};
}

Result<void> BucketWriter::replace_catalogue(const std::string& bytes) {
  Result<void> replaced = bucket_.put(kCatalogueFile, bytes, earlier_tag_);
  if (replaced || replaced.error().code != ErrorCode::kBusy) return replaced;
  if (TRY(bucket_.get(kCatalogueFile)).bytes == bytes) return {};  // a retry has met its first attempt
  return fail(ErrorCode::kBusy, "another backup to the same place has ended meanwhile, and is the newest generation");
}

Result<void> BucketWriter::commit(const Catalogue& catalogue) {
  const auto needed = TRY(catalogue.kept_files());
  const Bucket::Sizes listed = TRY(list_sorted_files(bucket_));
  TRY(replace_catalogue(catalogue.encode()));
  for (const auto& [name, size] : listed) {
    const storage::FileInfo file = storage::parse_file_name(name);
    if (file.number == 0 || needed.contains(file.number)) continue;
    if (const Result<void> removed = bucket_.remove(file.path()); !removed) {
      progress_.warn("the backup is complete, but unused files stay until the next one: " + removed.error().message);
      break;
    }
  }
  return {};
}

Result<Catalogue> read_catalogue(Bucket& bucket) { return Catalogue::decode(TRY(bucket.get(kCatalogueFile)).bytes); }

Result<void> download(Env& env, Bucket& bucket, const Catalogue& catalogue, const Progress& progress) {
  Folder folder = TRY(Folder::open(env));
  const auto files = TRY(catalogue.kept_files());
  uint64_t done = 0;
  uint64_t total = 0;
  for (const auto& [number, file] : files) total += file.bytes;
  for (const auto& [number, file] : files) {
    progress.advanced(Phase::kDownloading, {}, std::exchange(done, done + file.bytes), total);
    Result<void> added = folder.add(file, [&]() -> Result<std::string> {
      std::string bytes = TRY(bucket.get(file.path())).bytes;
      if (bytes.size() != file.bytes) return fail(ErrorCode::kCorrupt, "it has a wrong size");
      return bytes;
    });
    if (!added && added.error().code == ErrorCode::kNotFound)
      return fail(ErrorCode::kCorrupt,
                  fmt::format("{} is missing, or a new backup has just dropped its generation", file.path()));
    if (!added && added.error().code == ErrorCode::kCorrupt)
      return fail(ErrorCode::kCorrupt, fmt::format("{} is damaged: {}", file.path(), added.error().message));
    TRY(std::move(added));
  }
  return folder.commit(catalogue);
}

}  // namespace mneme::backup
