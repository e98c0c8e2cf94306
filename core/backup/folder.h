// Writes a backup into the root of a disk, which may have an earlier one.
//
//   Folder folder = TRY(Folder::open(env));
//   if (!folder.has(file)) TRY(folder.add(file, next_piece));   // for each file
//   TRY(folder.commit(catalogue));
//
// Until commit() has replaced the catalogue, the earlier backup is complete; from then on the new one is, also after a
// power loss. A file gets its name only when it is synced, so the next backup can use the files of an interrupted one.
// All functions suspend.
#pragma once

#include <functional>
#include <optional>

#include "core/backup/catalogue.h"
#include "core/env/env.h"

namespace mneme::backup {

inline constexpr char kIncomingFile[] = "sorted/incoming";  // the file that is being copied

class Folder {
 public:
  // Locks the folder. kInvalid: it has other things than a backup. kBusy. Errors of Catalogue::decode().
  static Result<Folder> open(const Env& env);
  const std::optional<Catalogue>& earlier() const { return earlier_; }

  // Whether the file is there and intact. Reads all of it; otherwise damage would pass from backup to backup.
  bool has(const storage::FileInfo& file);
  // Calls `next_piece` until it has all bytes. kCorrupt: they do not match the file's hash.
  Result<void> add(const storage::FileInfo& file, const std::function<Result<std::string>()>& next_piece);
  // Also removes the files that the catalogue does not name.
  Result<void> commit(const Catalogue& catalogue);
  // Removes the files of backups that have not reached commit().
  Result<void> remove_unfinished();

 private:
  explicit Folder(const Env& env) : disk_(env.disk), tuning_(env.tuning) {}
  Result<void> keep_only(const Catalogue& catalogue);

  env::Disk& disk_;
  const Tuning& tuning_;
  std::unique_ptr<env::DirectoryLock> lock_;
  std::optional<Catalogue> earlier_;
};

}  // namespace mneme::backup
