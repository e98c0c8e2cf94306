// Where a backup goes, beside its earlier generations: a Folder or a BucketWriter.
//
//   if (!to.has(file)) TRY(to.add(file, next_chunk));   // for each file
//   TRY(to.commit(catalogue));
//
// Until commit() has replaced the catalogue, the earlier generations are complete; from then on those of the new
// catalogue are. All functions but earlier() suspend.
#pragma once

#include <functional>
#include <optional>
#include <set>

#include "core/backup/catalogue.h"

namespace mneme::backup {

class Destination {
 public:
  virtual ~Destination() = default;
  virtual const std::optional<Catalogue>& earlier() const = 0;

  // Skips reading the files of the last generation. For a caller that has checked them a short while ago.
  void trust_last_generation();
  // Gives the file the number that it has or will have here. Returns whether it is here. Reads the whole file unless it
  // is trusted; otherwise damage would pass from backup to backup.
  virtual bool has(storage::FileInfo& file) = 0;
  // Calls `next_chunk` until it has all bytes. Fails with kCorrupt if they do not match the file's hash.
  virtual Result<void> add(const storage::FileInfo& file, const std::function<Result<std::string>()>& next_chunk) = 0;
  // Also removes the files that the catalogue does not name. Fails with kIo, and changes nothing, if a file of the new
  // generation is gone.
  virtual Result<void> commit(const Catalogue& catalogue) = 0;
  // After kNoSpace: removes the files of backups that have not reached commit(), if that is safe.
  virtual Result<void> remove_unfinished() = 0;
  // Makes room: removes the generations that are not among the encoded ones of `kept`, and returns their number. The
  // newest one stays, and so does the newest good one, which has keys and undamaged files. Needs earlier().
  Result<size_t> thin(const std::vector<std::string>& kept);

 protected:
  bool is_usable(const storage::FileInfo& file) { return trusted_.contains(file.number) || is_intact(file); }

 private:
  virtual bool is_intact(const storage::FileInfo& file) = 0;
  virtual Result<void> read_earlier() = 0;
  // Replaces the catalogue by one with fewer generations, and removes their files.
  virtual Result<void> shrink_to(const Catalogue& thinned) = 0;
  bool is_good(const Catalogue& generation);

  std::set<uint64_t> trusted_;  // numbers of files
};

// A file has the same content number in each backup. Never 0.
inline uint64_t content_number(const storage::FileInfo& file) {
  return fold(fold(file.identity, file.hash), file.group.value) | 1;
}

inline std::string name_in_folder(const storage::FileInfo& file) {
  return file.path().substr(storage::kSortedDirectory.size() + 1);
}

inline std::unexpected<Error> file_has_vanished(const storage::FileInfo& file) {
  return fail(ErrorCode::kIo, file.path() +
                                  " has vanished during the backup, so no generation was added; stop any rule or job "
                                  "that removes old files there, and repeat the command");
}

}  // namespace mneme::backup
