// What the commands around backups share: their flags, the place of the backup, progress, and exit codes.
#pragma once

#include "cmd/common/command_line.h"
#include "cmd/common/flags.h"
#include "core/backup/bucket.h"
#include "core/backup/remote.h"

namespace mneme::cmd {

inline constexpr char kPlaceHelp[] = "the folder of the backup, or s3://BUCKET/PREFIX";

struct BackupToolFlags {
  std::string place;  // a folder or s3://BUCKET/PREFIX; empty: a temporary folder
  std::string node = "127.0.0.1:6399";
  int64_t timeout_ms = client::RetryPolicy().timeout / 1ms;
  bool json = false;
  bool writes_place = false;  // If false, the tool reads the place, and downloads it first if it is a bucket.
};
void add_backup_flags(CLI::App& command, BackupToolFlags& flags);  // Adds all flags but the place.
void add_generation(CLI::App& command, uint64_t& generation);
CLI::Validator backup_place();

struct BackupTool {
  Env& env;  // Its disk is the backup's folder, or a temporary folder if there is a bucket.
  const backup::Access& access;
  backup::Bucket* bucket;  // may be null
  backup::Progress progress;

  Result<backup::Catalogue> catalogue() const;
  // Brings the files of a catalogue from the bucket, if there is one, to the disk.
  Result<void> fetch(const backup::Catalogue& wanted) const;
};

// Returns the text for stdout.
using BackupWork = std::function<Result<std::string>(const BackupTool&)>;
// Both return the exit code. read_backup() requires a backup at the place, and keeps writers out of a folder.
int run_backup_tool(const BackupToolFlags& flags, const BackupWork& work);
int read_backup(const BackupToolFlags& flags, const BackupWork& work);

bool has_backup(const std::string& directory);

void add_restore(CLI::App& app, Run& run);

}  // namespace mneme::cmd
