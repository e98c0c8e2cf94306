// Stores the checkpoint files of one replica.
//
// Checkpoint `id` is the file `checkpoint-<16 hex digits>` in the store's directory, in the format of
// core/kv/checkpoint.h. While the file is written, or received from another node, its name ends in ".part".
// Part::finish() syncs it, renames it and syncs the directory. Only then may the log, or anything else, refer to the
// checkpoint.
//
//   auto keep = store.keep_next();             // allocates an id, and protects its file from removal
//   auto part = store.create(keep->id());
//   part->write(bytes);
//   part->finish();
//   ...                                        // record the id in the log
//   store.remove_others();                     // removes every file without a Keep
//
// The owner holds a Keep until the record of the next checkpoint is durable, and while it sends the file to another
// node.
//
// Ids grow, but a higher id does not mean a higher log index: a replica may receive a snapshot while it writes a
// checkpoint of its own.
#pragma once

#include <algorithm>
#include <memory>
#include <string>
#include <vector>

#include "core/env/env.h"
#include "core/kv/checkpoint.h"
#include "core/raft/types.h"

namespace mneme::replica {

class CheckpointStore {
 public:
  CheckpointStore(Env& env, std::string directory) : env_(env), directory_(std::move(directory)) {}

  // Removes the files of all checkpoints except `current` (0: of all). Suspends.
  Result<void> open(uint64_t current);
  // Loads a checkpoint and verifies that it is at position `expected`. kCorrupt: the file is missing, unreadable or
  // damaged; the message names it. Suspends.
  Result<std::unique_ptr<kv::StateMachine>> load(uint64_t id, const raft::LogPosition& expected);
  // While a Keep exists, remove_others() does not remove the checkpoint's file. The file need not exist yet. A Keep may
  // outlive the store.
  class Keep {
   public:
    Keep(std::shared_ptr<std::vector<uint64_t>> kept, uint64_t id) : kept_(std::move(kept)), id_(id) {
      kept_->push_back(id);
    }
    ~Keep() { kept_->erase(std::find(kept_->begin(), kept_->end(), id_)); }
    Keep(const Keep&) = delete;
    Keep& operator=(const Keep&) = delete;
    uint64_t id() const { return id_; }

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

  // A checkpoint file that is being written. If finish() is not called, the part stays until remove_others() removes
  // it. The writer holds a Keep of its id.
  class Part {
   public:
    // Appends to the file. Suspends.
    Result<void> write(std::string_view bytes);
    // Makes the file durable under its final name. Suspends.
    Result<void> finish();
    uint64_t id() const { return id_; }
    uint64_t bytes() const { return offset_; }

   private:
    friend class CheckpointStore;
    Part(CheckpointStore& store, uint64_t id, std::unique_ptr<env::File> file)
        : store_(store), id_(id), file_(std::move(file)) {}
    CheckpointStore& store_;
    uint64_t id_;
    std::unique_ptr<env::File> file_;
    uint64_t offset_ = 0;  // written so far
    uint64_t synced_ = 0;  // written and synced so far
  };
  // Creates the part file, and the directory if this is the first call: open() does not create it, because a full disk
  // must not prevent a start. Suspends.
  Result<std::unique_ptr<Part>> create(uint64_t id);

 private:
  Result<std::vector<std::string>> names();

  Env& env_;
  std::string directory_;
  uint64_t last_id_ = 0;  // the highest id of any file or Keep so far
  bool made_ = false;     // this process has created the directory and made it durable
  // The ids of all Keeps; an id with two Keeps is in it twice.
  std::shared_ptr<std::vector<uint64_t>> kept_ = std::make_shared<std::vector<uint64_t>>();
};

}  // namespace mneme::replica
