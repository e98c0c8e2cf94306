// Writes a backup into the root of a disk, which may have an earlier one.
//
// A file gets its name only when it is synced, so the next backup can use the files of an interrupted one.
#pragma once

#include <functional>
#include <optional>

#include "core/backup/destination.h"
#include "core/env/env.h"

namespace mneme::backup {

inline constexpr char kIncomingFile[] = "sorted/incoming";  // the file that is being copied

class Folder final : public Destination {
 public:
  // Locks the folder. Fails with kInvalid if it has other things than a backup, with kBusy if it is locked, or with the
  // errors of Catalogue::decode().
  static Result<Folder> open(const Env& env);
  const std::optional<Catalogue>& earlier() const override { return earlier_; }

  bool has(storage::FileInfo& file) override;
  Result<void> add(const storage::FileInfo& file, const std::function<Result<std::string>()>& next_chunk) override;
  Result<void> commit(const Catalogue& catalogue) override;
  Result<void> remove_unfinished() override;

 private:
  explicit Folder(const Env& env) : disk_(env.disk), tuning_(env.tuning) {}
  bool is_intact(const storage::FileInfo& file) override;
  Result<void> read_earlier() override;
  Result<void> shrink_to(const Catalogue& thinned) override;
  Result<void> store(const Catalogue& catalogue);
  Result<void> keep_only(const Catalogue& catalogue);

  env::Disk& disk_;
  const Tuning& tuning_;
  std::unique_ptr<env::DirectoryLock> lock_;
  std::optional<Catalogue> earlier_;
};

}  // namespace mneme::backup
