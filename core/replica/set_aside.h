// Keeps the files of replicas that have differed from the majority of their group, for the operator.
//
// Each such replica gets a folder in the data directory, which the node never reads again:
//
//   set-aside/3-group-2-index-517/     the node's third folder; the digests differed at log index 517
//     group-2-17, group-2-18, ...      the sorted files
//     manifest                         written last, so a folder without it is incomplete
//
// The files have the state at which the replica stopped. If that cannot be written, as in the middle of an entry or on
// a full disk, they are those of its last checkpoint. A file is moved, or copied if something else still uses it, such
// as the other half of a split. A crash before the manifest is written leaves an incomplete folder, or none.
//
// The folders are only evidence, so they give way to the node's data. The oldest one is removed while there are more
// than kMaxFolders, or while together they take more bytes than the disk has free. The operator may remove a folder at
// any time.
#pragma once

#include <deque>
#include <map>
#include <string>

#include "core/fiber/sync.h"
#include "core/kv/machine/checkpoint.h"
#include "core/replica/storage.h"

namespace mneme::replica {

inline constexpr char kSetAsideDirectory[] = "set-aside";

// What is left of a replica that has stopped.
struct Remains {
  std::shared_ptr<kv::StateMachine> machine;
  Term term;                  // The term of the machine's last entry.
  kv::Checkpoint checkpoint;  // The last checkpoint. Its summary is null if there is none.
};

class SetAside {
 public:
  static constexpr size_t kMaxFolders = 8;

  struct Folder {
    GroupId group;
    LogIndex index;
    uint64_t bytes = 0;
    std::string path;  // in the data directory
  };

  // `storage` must outlive this object. `review_pause` is the interval between checks of the folders, while there are
  // any.
  SetAside(Storage& storage, Duration review_pause)
      : env_(storage.disk.env()), storage_(storage), review_pause_(review_pause), added_(env_.scheduler) {}

  // Queues the files for run() to keep. No fiber and no durable record of the log may use the replica any more.
  void add(GroupId group, LogIndex index, Remains remains);
  // The fiber that writes and removes folders. Returns only with kIo from a write, which must end the node.
  Result<void> run();

  const std::map<uint64_t, Folder>& folders() const { return folders_; }  // Keyed by number, so the oldest is first.
  uint64_t bytes() const;                                                 // The size of all folders.

 private:
  struct Waiting {
    GroupId group;
    LogIndex index;
    Remains remains;
  };

  Result<void> keep(Waiting replica);
  Result<kv::Checkpoint> newest_checkpoint(GroupId group, Remains remains);
  Result<void> take_file(std::shared_ptr<storage::SortedFile> file, const std::string& folder);
  Result<void> copy(storage::SortedFile& file, const std::string& path);
  void find_folders();
  uint64_t measure(const std::string& folder);
  void remove_excess();

  Env& env_;
  Storage& storage_;
  const Duration review_pause_;
  std::deque<Waiting> waiting_;  // at most kMaxFolders, because each holds the memory of its state
  std::map<uint64_t, Folder> folders_;
  fiber::Condition added_;
};

}  // namespace mneme::replica
