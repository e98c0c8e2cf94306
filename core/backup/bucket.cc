#include "core/backup/bucket.h"

#include <fmt/format.h>

#include "core/backup/folder.h"

namespace mneme::backup {

namespace {

Result<Bucket::Sizes> list_sorted_files(Bucket& bucket) { return bucket.list(std::string(storage::kSortedDirectory)); }

constexpr char kProbeObject[] = "LOCK";

std::unexpected<Error> lacks_conditions(std::string_view verb) {
  return fail(ErrorCode::kUnsupported,
              fmt::format("the server {} conditional writes, which keep two backups apart; if only one backup to this "
                          "place runs at a time, give --single-writer",
                          verb));
}

// Some servers ignore If-Match, and then two backups could remove each other's files.
Result<void> check_rejection(Bucket& bucket, std::string_view wrong_tag) {
  Result<void> written = bucket.put(kProbeObject, "", wrong_tag);
  if (written) return lacks_conditions("ignores");
  if (written.error().code == ErrorCode::kUnsupported) return lacks_conditions("refuses");
  return written.error().code == ErrorCode::kBusy ? Result<void>() : written;
}

Result<void> check_conditions(Bucket& bucket) {
  TRY(bucket.put(kProbeObject, "", std::nullopt));
  TRY(check_rejection(bucket, ""));
  return check_rejection(bucket, "\"0\"");
}

// Ceph and Spaces send "abc", but match only abc. A proxy that compresses replies sends W/"abc".
std::string bare_tag(std::string_view tag) {
  std::string bare(tag.substr(tag.starts_with("W/") ? 2 : 0));
  std::erase(bare, '"');
  return bare;
}

bool has_hash_of(const storage::FileInfo& file, std::string_view bytes) {
  storage::FileHash hash;
  hash.add(bytes);
  return hash.value() == file.hash;
}

// The listing of some servers lags behind their writes, so a file that it lacks is fetched.
Result<bool> is_in_bucket(Bucket& bucket, const Bucket::Sizes& listed, const storage::FileInfo& file) {
  if (const auto found = listed.find(name_in_folder(file)); found != listed.end()) return found->second == file.bytes;
  Result<Bucket::Object> object = bucket.get(file.path());
  if (!object && object.error().code == ErrorCode::kNotFound) return false;
  return TRY(std::move(object)).bytes.size() == file.bytes;
}

// A backup removes files only after it has replaced the catalogue. So a file is lost only if the present one names it.
Result<std::string> fetch_file(Bucket& bucket, const storage::FileInfo& file) {
  Result<Bucket::Object> object = bucket.get(file.path());
  if (!object && object.error().code == ErrorCode::kNotFound) {
    if (TRY(TRY(read_catalogue(bucket)).kept_files()).contains(file.number))
      return fail(ErrorCode::kNotFound, "it is missing");
    return fail(ErrorCode::kBusy, "a new backup has just dropped this generation; see `mneme backup --list`");
  }
  std::string bytes = TRY(std::move(object)).bytes;
  if (bytes.size() != file.bytes) return fail(ErrorCode::kCorrupt, "it has a wrong size");
  return bytes;
}

// `fetched`: the numbers of the files that the folder has.
Result<void> fetch_files(Bucket& bucket, const Catalogue& catalogue, const Progress& progress, Folder& folder,
                         std::set<uint64_t>& fetched) {
  const auto files = TRY(catalogue.kept_files());
  uint64_t done = 0;
  uint64_t total = 0;
  for (const auto& [number, file] : files) total += file.bytes;
  for (const auto& [number, file] : files) {
    progress.advanced(Phase::kDownloading, {}, std::exchange(done, done + file.bytes), total);
    if (fetched.contains(number)) continue;
    Result<void> added = folder.add(file, [&] { return fetch_file(bucket, file); });
    if (!added && added.error().code == ErrorCode::kNotFound)
      return fail(ErrorCode::kCorrupt, fmt::format("{} is missing", file.path()));
    if (!added && added.error().code == ErrorCode::kCorrupt)
      return fail(ErrorCode::kCorrupt, fmt::format("{} is damaged: {}", file.path(), added.error().message));
    TRY(std::move(added));
    fetched.insert(number);
  }
  return {};
}

}  // namespace

Result<BucketWriter> BucketWriter::open(Bucket& bucket, uint64_t nonce, const Progress& progress, Writers writers) {
  BucketWriter writer(bucket, nonce, progress, writers);
  if (writers == Writers::kAny) TRY(check_conditions(bucket));
  if (Result<void> read = writer.read_earlier(); !read && read.error().code != ErrorCode::kNotFound)
    return std::unexpected(std::move(read).error());
  return writer;
}

Result<void> BucketWriter::read_earlier() {
  const auto [bytes, tag] = TRY(bucket_.get(kCatalogueFile));
  earlier_ = TRY(Catalogue::decode(bytes));
  earlier_hash_ = xxh3(bytes);
  earlier_tag_ = tag;
  numbers_.clear();
  // Newest first, because a later generation has a second copy of a file only if the first one was damaged.
  return earlier_->visit_generations([this](const Catalogue& one) -> Result<void> {
    for (const storage::FileInfo& file : one.files()) numbers_.try_emplace(content_number(file), file.number);
    return {};
  });
}

bool BucketWriter::is_intact(const storage::FileInfo& file) {
  if (intact_.contains(file.number)) return true;
  const Result<Bucket::Object> object = bucket_.get(file.path());
  if (!object) return false;
  if (has_hash_of(file, object->bytes)) return intact_.insert(file.number).second;
  progress_.warn(fmt::format("{} is damaged, so the generations that have it cannot be restored", file.path()));
  return false;
}

bool BucketWriter::has(storage::FileInfo& file) {
  if (const auto known = numbers_.find(content_number(file)); known != numbers_.end()) {
    file.number = known->second;
    if (is_usable(file)) return true;
  }
  file.number = fold(content_number(file), nonce_) | 1;
  return false;
}

Result<void> BucketWriter::add(const storage::FileInfo& file, const std::function<Result<std::string>()>& next_chunk) {
  std::string bytes;
  while (bytes.size() < file.bytes) bytes += TRY(next_chunk());
  if (!has_hash_of(file, bytes)) return fail(ErrorCode::kCorrupt, "its bytes do not match their hash");
  TRY(bucket_.put(file.path(), bytes, std::nullopt));
  numbers_[content_number(file)] = file.number;
  intact_.insert(file.number);
  uploaded_.push_back(file.path());
  return {};
}

Result<void> BucketWriter::remove_unfinished() {
  for (const std::string& path : std::exchange(uploaded_, {})) TRY(bucket_.remove(path));
  return {};
}

Result<void> BucketWriter::shrink_to(const Catalogue& thinned) {
  nonce_ = fold(nonce_, 1);  // A removal that arrives late must not delete a new upload of the same file.
  return commit(thinned);
}

Result<bool> BucketWriter::has_catalogue(const std::string& bytes) {
  Result<Bucket::Object> stored = bucket_.get(kCatalogueFile);
  if (!stored && stored.error().code == ErrorCode::kNotFound && !earlier_) return false;
  const std::string found = TRY(std::move(stored)).bytes;
  if (found == bytes) return true;
  if (xxh3(found) == earlier_hash_) return false;
  return fail(ErrorCode::kBusy, "another backup to the same place has ended meanwhile, and is the newest generation");
}

Result<bool> BucketWriter::try_to_replace(const std::string& bytes, std::string_view tag) {
  Result<void> replaced = bucket_.put(kCatalogueFile, bytes, tag);
  // A retry may fail because its own first attempt has succeeded.
  if (!replaced && replaced.error().code == ErrorCode::kBusy) return has_catalogue(bytes);
  TRY(std::move(replaced));
  return true;
}

Result<void> BucketWriter::replace_catalogue(const std::string& bytes) {
  if (writers_ == Writers::kSingle) {
    TRY(has_catalogue(bytes));
    return bucket_.put(kCatalogueFile, bytes, std::nullopt);
  }
  if (TRY(try_to_replace(bytes, earlier_tag_))) return {};
  TRY(check_rejection(bucket_, "0"));
  if (TRY(try_to_replace(bytes, bare_tag(earlier_tag_)))) return {};
  return lacks_conditions("rejects correct");
}

// A loss in an earlier generation is only a warning; otherwise it would prevent all further backups.
Result<void> BucketWriter::check_files(const Catalogue& catalogue, const Bucket::Sizes& listed) {
  return catalogue.visit_generations([&](const Catalogue& one) -> Result<void> {
    for (const storage::FileInfo& file : one.files()) {
      if (TRY(is_in_bucket(bucket_, listed, file))) continue;
      TRY(has_catalogue(catalogue.encode()));  // another backup may have removed the file
      if (one.generation == catalogue.generation) return file_has_vanished(file);
      progress_.warn(
          fmt::format("generation {} cannot be restored: {} is missing or incomplete", one.generation, file.path()));
      break;
    }
    return {};
  });
}

Result<void> BucketWriter::commit(const Catalogue& catalogue) {
  const auto needed = TRY(catalogue.kept_files());
  const Bucket::Sizes listed = TRY(list_sorted_files(bucket_));
  TRY(check_files(catalogue, listed));
  uploaded_.clear();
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
  std::set<uint64_t> fetched;
  TRY(fetch_files(bucket, catalogue, progress, folder, fetched));
  return folder.commit(catalogue);
}

// Each round needs only the files of the backups that have ended during the round before.
Result<void> download_all(Env& env, Bucket& bucket, const Progress& progress) {
  Folder folder = TRY(Folder::open(env));
  for (std::set<uint64_t> fetched;;) {
    const Catalogue catalogue = TRY(read_catalogue(bucket));
    Result<void> done = fetch_files(bucket, catalogue, progress, folder, fetched);
    if (done) return folder.commit(catalogue);
    if (done.error().code != ErrorCode::kBusy) return done;
  }
}

}  // namespace mneme::backup
