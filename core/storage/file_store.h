// The directory with the sorted files of all replicas of a node: their names, descriptors and cached pages, and their
// removal.
//
//   FileStore store(disk, scheduler, tuning, options);
//   TRY(store.open());
//   auto file = TRY(store.open_file(info));   // for each file of each manifest
//   store.remove_unclaimed(...);
//   scope.spawn("files", [&] { return store.run(); });
//
// A file exists as long as a SortedFile refers to it, so the owner of a durable manifest holds all files that it names.
// When the last reference is gone, run() removes the file. Nothing is removed while the node shuts down, because run()
// has ended by then. Numbers of files are never used twice in a process.
//
// The store outlives all its files. Functions that return a Result suspend.
#pragma once

#include <deque>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "core/base/chance.h"
#include "core/env/disk.h"
#include "core/fiber/sync.h"
#include "core/storage/sought_blocks.h"
#include "core/store/ids.h"
#include "core/store/recount.h"
#include "core/store/tuning.h"

namespace mneme::storage {

class SortedFile;

inline constexpr std::string_view kSortedDirectory = "sorted";

// What a manifest says of a file.
struct FileInfo {
  GroupId group;        // The group whose replica wrote or received the file. Its split children may use the file, too.
  uint64_t number = 0;  // Unique on this node.
  uint64_t identity = 0;
  uint64_t bytes = 0;
  uint64_t hash = 0;  // The hash of all bytes (FileHash in format.h).

  // "sorted/group-2-17"
  std::string path() const;
  bool operator==(const FileInfo&) const = default;
};

// Returns the group and number in a file's name. The number is 0 if the name is not that of a sorted file.
[[nodiscard]] FileInfo parse_file_name(std::string_view name);

class FileStore {
 public:
  struct Options {
    Incarnation owner;           // Identifies the data directory.
    uint64_t identity_seed = 0;  // differs between all processes of all nodes
    size_t open_files = 1;       // The maximum number of descriptors for reading.
    Probes* probes = nullptr;
    std::function<void()> on_damage = nullptr;  // called when a file is first found damaged; must not suspend
    size_t max_page_bytes = SIZE_MAX;           // Bounds page_bytes(), for an owner that does not call evict_pages().
  };

  // All references outlive the store.
  FileStore(env::Disk& disk, fiber::Scheduler& scheduler, const Tuning& tuning, Options options);
  FileStore(const FileStore&) = delete;
  FileStore& operator=(const FileStore&) = delete;

  // Lists the directory. Changes nothing.
  Result<void> open();
  // Verifies the file's footer and top block, unless the file is in use already. Errors: see sorted_file.h.
  Result<std::shared_ptr<SortedFile>> open_file(const FileInfo& info);
  // Gives run() the files that open() found and that were not opened since, if `is_known(group)` holds for them.
  void remove_unclaimed(const std::function<bool(GroupId)>& is_known);
  // The fiber that removes files. Runs until cancelled; an error must end the node.
  Result<void> run();
  Result<void> remove_next();  // One iteration of run(). Requires has_unused_files().

  // Names a new file, and creates the directory if needed. The caller writes the file, then calls
  // SortedFile::complete(), then sync_directory().
  Result<std::shared_ptr<SortedFile>> new_file(GroupId group);
  Result<void> sync_directory() { return disk_.sync_dir(std::string(kSortedDirectory)); }
  // A number that no run of this process has (version.h).
  uint64_t next_run_id() { return ++run_ids_; }

  // Memory of index and filter pages.
  size_t page_bytes() const { return page_bytes_; }
  // Drops pages that were not used lately, until page_bytes() is at most `bytes` or only top blocks are left.
  void evict_pages(size_t bytes);

  struct Counts {
    uint64_t files = 0;  // This and `bytes` count only complete files.
    uint64_t bytes = 0;
    uint64_t reads = 0;  // since the process started
    uint64_t written_bytes = 0;
  };
  const Counts& counts() const { return counts_; }
  size_t descriptors() const { return descriptors_.size(); }
  bool has_unused_files() const { return !unused_.empty(); }

  env::Disk& disk() const { return disk_; }
  Incarnation owner() const { return options_.owner; }
  void set_owner(Incarnation owner) { options_.owner = owner; }
  const Tuning& tuning() const { return tuning_; }
  void reached(Probe probe) const {
    if (options_.probes != nullptr) options_.probes->reached(probe);
  }

 private:
  friend Recount;
  friend class SortedFile;
  struct Descriptor {
    uint64_t number = 0;              // The file's number.
    std::unique_ptr<env::File> file;  // null while it is being opened
    size_t readers = 0;
  };
  using Descriptors = std::list<Descriptor>;
  struct CachedPage {
    uint64_t number;  // The file's number.
    size_t page;
  };

  std::shared_ptr<SortedFile> make(const FileInfo& info, bool remove_when_unused);
  void forget(const FileInfo& info, bool remove);  // Called by the destructor of a SortedFile.
  Result<void> read(const FileInfo& info, uint64_t offset, std::span<uint8_t> into);
  Descriptors::iterator take_descriptor(uint64_t number);
  void close(Descriptors::iterator descriptor);

  env::Disk& disk_;
  const Tuning& tuning_;
  Options options_;
  uint64_t last_number_ = 0;
  uint64_t run_ids_ = 0;
  bool has_directory_ = false;             // this process has made the directory durable
  std::map<uint64_t, SortedFile*> files_;  // Keyed by the file's number.
  std::vector<FileInfo> unclaimed_;        // found by open()
  std::deque<FileInfo> unused_;            // to be removed
  fiber::Condition has_unused_;
  Descriptors descriptors_;                           // least recently used first
  std::map<uint64_t, Descriptors::iterator> opened_;  // An index of descriptors_ by the file's number.
  fiber::Condition descriptor_free_;
  std::deque<CachedPage> pages_;  // in the order in which evict_pages() looks at them
  size_t page_bytes_ = 0;
  Counts counts_;
  SoughtBlocks sought_blocks_;
};

}  // namespace mneme::storage
