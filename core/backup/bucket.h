// Backups in an object store such as S3. The objects have the names of a folder's files (catalogue.h).
//
// A bucket has no locks, and a lease would depend on clocks. Three rules keep concurrent backups apart instead:
//
//   1. The catalogue is replaced only if it is still the one that the backup read at its beginning.
//   2. A backup uses only the files that this catalogue names, and its own. These have names that no other backup uses.
//   3. A backup lists the files before it replaces the catalogue, and removes the unnamed ones afterwards.
//
// So a removed file belongs to a dropped generation, or to a backup that can no longer succeed.
//
// Rule 1 needs conditional writes. A single writer reads the catalogue again instead, and then replaces it. Another
// backup that ends between these two requests may remove files of the new generation.
#pragma once

#include <map>

#include "core/backup/destination.h"
#include "core/backup/progress.h"
#include "core/env/env.h"

namespace mneme::backup {

// The objects below one prefix. All functions may suspend. They retry by themselves, and then fail with kIo; a request
// may have taken effect all the same. kClosed: the server rejects the credentials or lacks the bucket, so later
// requests will fail, too. kNoSpace: the server is full, or the bucket has reached its quota.
class Bucket {
 public:
  virtual ~Bucket() = default;

  struct Object {
    std::string bytes;
    std::string tag;  // differs for other bytes
  };
  virtual Result<Object> get(const std::string& name) = 0;  // Fails with kNotFound if there is no such object.
  // Fails with kBusy if the object's tag is not `expected_tag`; an empty tag expects that there is no object. Fails
  // with kUnsupported if the server refuses conditional writes.
  virtual Result<void> put(const std::string& name, std::string_view bytes,
                           std::optional<std::string_view> expected_tag) = 0;
  virtual Result<void> remove(const std::string& name) = 0;  // Succeeds also if there is no such object.
  using Sizes = std::map<std::string, uint64_t>;
  virtual Result<Sizes> list(const std::string& folder) = 0;  // Keyed by the names within the folder.
};

enum class Writers : uint8_t { kAny, kSingle };  // How many backups may write to a place at the same time.

class BucketWriter final : public Destination {
 public:
  // `nonce` must differ for each backup. Both references must outlive the result. Fails with kUnsupported if the server
  // has no conditional writes, or with the errors of Catalogue::decode().
  static Result<BucketWriter> open(Bucket& bucket, uint64_t nonce, const Progress& progress,
                                   Writers writers = Writers::kAny);
  const std::optional<Catalogue>& earlier() const override { return earlier_; }

  bool has(storage::FileInfo& file) override;
  Result<void> add(const storage::FileInfo& file, const std::function<Result<std::string>()>& next_chunk) override;
  // Fails with kBusy if another backup has ended first, and kUnsupported if the server rejects a condition that holds.
  Result<void> commit(const Catalogue& catalogue) override;
  Result<void> remove_unfinished() override;  // Removes only the files of this backup.

 private:
  BucketWriter(Bucket& bucket, uint64_t nonce, const Progress& progress, Writers writers)
      : bucket_(bucket), nonce_(nonce), progress_(progress), writers_(writers) {}
  bool is_intact(const storage::FileInfo& file) override;
  Result<void> read_earlier() override;
  Result<void> shrink_to(const Catalogue& thinned) override;
  Result<void> check_files(const Catalogue& catalogue, const Bucket::Sizes& listed);
  // These two return true if the stored catalogue has these bytes afterwards, and false if it is still the earlier one.
  // They fail with kBusy if it is neither.
  Result<bool> has_catalogue(const std::string& bytes);
  Result<bool> try_to_replace(const std::string& bytes, std::string_view tag);
  Result<void> replace_catalogue(const std::string& bytes);

  Bucket& bucket_;
  uint64_t nonce_;
  const Progress& progress_;
  const Writers writers_;
  std::optional<Catalogue> earlier_;
  std::optional<uint64_t> earlier_hash_;  // The hash of the earlier catalogue's stored bytes.
  std::string earlier_tag_;
  std::map<uint64_t, uint64_t> numbers_;  // Maps content_number() to the number of a usable file.
  std::set<uint64_t> intact_;             // numbers of files that this backup has read or written
  std::vector<std::string> uploaded_;     // Paths of the uploaded files that no catalogue can name yet.
};

// Fails with kNotFound if there is no catalogue, or with the errors of Bucket and Catalogue::decode().
Result<Catalogue> read_catalogue(Bucket& bucket);
// Downloads a backup with this catalogue into the root of Env::disk, because readers jump between files, which would
// cost a request each time. Fails with kCorrupt if a file is damaged or missing, and with kBusy if a new backup has
// dropped a generation meanwhile.
Result<void> download(Env& env, Bucket& bucket, const Catalogue& catalogue, const Progress& progress);
// Downloads all generations that the bucket has, even if backups drop some meanwhile. Fails with kNotFound if there is
// no catalogue.
Result<void> download_all(Env& env, Bucket& bucket, const Progress& progress);

}  // namespace mneme::backup
