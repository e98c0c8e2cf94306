// Stores the checkpoint files of one replica.
//
// Checkpoint `id` is the file `checkpoint-<16 hex digits>` in the store's directory: a manifest
// (core/kv/stored/manifest.h), which names sorted files. While the file is written, its name ends in ".part". write()
// syncs it, renames it and syncs the directory. Only then may the log, or anything else, refer to the checkpoint.
//
//   auto keep = store.keep_next();             // allocates an id, and protects its file from removal
//   store.write(*keep, checkpoint);
//   ...                                        // record the id in the log
//   store.remove_others();                     // removes every file without a Keep
//
// The owner holds a Keep until the record of the next checkpoint is durable. After a compaction, write() replaces the
// manifest under the same id, so the log needs no new record.
//
// Ids grow, but a higher id does not mean a higher log index: a replica may receive a snapshot while it writes a
// checkpoint of its own.
#pragma once

#include <algorithm>
#include <memory>
#include <string>
#include <vector>

#include "core/env/env.h"
#include "core/kv/machine/checkpoint.h"
#include "core/raft/types.h"
#include "core/replica/storage.h"

namespace mneme::replica {

class CheckpointStore {
 public:
  CheckpointStore(Env& env, std::string directory) : env_(env), directory_(std::move(directory)) {}

  // Removes the files of all checkpoints except `current` (0: of all). Suspends.
  Result<void> open(uint64_t current);
  // Loads a checkpoint and verifies that it is at position `expected`. Converts a checkpoint of an earlier format;
  // after a crash, its file is either the old one or the manifest. kCorrupt: a file is missing, unreadable or damaged;
  // the message names it. Suspends.
  Result<std::unique_ptr<kv::StateMachine>> load(uint64_t id, const raft::LogPosition& expected, Storage& storage,
                                                 GroupId group);
  // While a Keep exists, remove_others() does not remove the checkpoint's file, and the sorted files that it names
  // stay. The file need not exist yet. A Keep may outlive the store.
  class Keep {
   public:
    Keep(std::shared_ptr<std::vector<uint64_t>> kept, uint64_t id) : kept_(std::move(kept)), id_(id) {
      kept_->push_back(id);
    }
    ~Keep() { kept_->erase(std::find(kept_->begin(), kept_->end(), id_)); }
    Keep(const Keep&) = delete;
    Keep& operator=(const Keep&) = delete;
    uint64_t id() const { return id_; }

    kv::Checkpoint content;  // what the durable file says

   private:
    std::shared_ptr<std::vector<uint64_t>> kept_;
    uint64_t id_;
  };
  std::shared_ptr<Keep> keep(uint64_t id) { return std::make_shared<Keep>(kept_, id); }
  // Allocates the next id.
  std::shared_ptr<Keep> keep_next() { return keep(++last_id_); }
  // Removes all checkpoint files and parts that have no Keep. Suspends.
  Result<void> remove_others();
  // Removes all checkpoint files, then the directory if it is empty. No store of that directory may be in use.
  // Suspends.
  static Result<void> remove_all(Env& env, const std::string& directory);
  std::string path(uint64_t id) const;

  // Makes `content` the durable checkpoint of the Keep. Creates the directory if this is the first call: open() does
  // not create it, because a full disk must not prevent a start. After kNoSpace the file is as it was. Suspends.
  Result<void> write(Keep& keep, kv::Checkpoint content);

 private:
  Result<std::vector<std::string>> names();
  Result<void> convert(env::File& file, uint64_t id, kv::StateMachine& machine, Storage& storage, GroupId group);

  Env& env_;
  std::string directory_;
  uint64_t last_id_ = 0;  // the highest id of any file or Keep so far
  bool made_ = false;     // this process has created the directory and made it durable
  // The ids of all Keeps; an id with two Keeps is in it twice.
  std::shared_ptr<std::vector<uint64_t>> kept_ = std::make_shared<std::vector<uint64_t>>();
};

}  // namespace mneme::replica
