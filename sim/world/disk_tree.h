// The directory tree of a simulated disk: the entries that processes see, the durable entries, and the unsynced changes
// between the two.
//
// A change is a creation, link, removal or rename, or sets attributes. Unsynced changes depend on each other, as the
// operations on a file do (file_content.h). After a power loss any set of them may have survived that includes, for
// every change, those that it depends on. A change depends on earlier changes
//   - of the same file's attributes, if it sets them too;
//   - of every kind, if it exchanges two names;
//   - of the same name in the same directory;
//   - in a directory that it removes;
//   - that created the directory into which it moves something, or a directory above that one: a moved file never
//     disappears;
//   - that moved a directory to another parent, if it does the same: no directory ever becomes its own descendant.
// All other changes survive in any combination, as in file systems without a journal. A journal keeps changes in order,
// which leaves a subset of these states. A rename is atomic.
//
// A sync of a directory makes the changes of its own entries durable, with everything that they depend on. The sync
// covers neither the directory's entry in its parent nor the content of its files.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "sim/world/file_content.h"
#include "sim/world/machine_clock.h"

namespace mneme::sim {

// What stat() shows beside type and size. Only stock programs use this (sim/guest). Times are in ns since 1970.
struct FileAttributes {
  static constexpr int64_t kFirstTime = kEpochMs * 1'000'000;

  uint32_t mode = 0700;
  int64_t accessed = kFirstTime;
  int64_t modified = kFirstTime;
  int64_t changed = kFirstTime;
  uint64_t reserved = 0;                          // bytes, by fallocate()
  std::map<std::string, std::string> extended{};  // by name; see xattr(7)
};

struct Inode {
  using Entries = std::map<std::string, std::shared_ptr<Inode>>;

  uint64_t number = 0;  // unique on its disk, from 1; the root has 0
  bool directory = false;
  Entries entries;                      // of a directory, as processes see them
  Entries durable_entries;              // of a directory: the entries that survive every power loss
  std::weak_ptr<Inode> durable_parent;  // the directory with the durable entry of this inode, if there is one
  FileContent content;                  // of a file
  uint64_t locked_by_boot = 0;          // Machine::boots() of the process that holds env::Disk::lock(); 0: none
  FileAttributes attributes{};          // a power loss undoes only what DiskTree::set_attributes() has changed
  std::string target{};                 // of a symbolic link, which only stock programs follow; empty: this is none
  uint32_t running_syncs = 0;
  bool is_adopted = false;                // see DiskTree::adopt()
  std::set<std::string> adopted_names{};  // of a directory: entries that were adopted, even if they are gone by now
};

class DiskTree {
 public:
  // A path resolved to an entry. Paths are those of env::Disk; the root is "".
  struct Place {
    std::shared_ptr<Inode> directory;  // nullptr: the parent directory does not exist
    std::string name;
    std::shared_ptr<Inode> inode;  // nullptr: no entry has this name
    std::string path{};
  };

  // A change of one or two entries, or of attributes.
  struct Change {
    struct Entry {
      std::shared_ptr<Inode> directory;
      std::string name;
      std::shared_ptr<Inode> inode;  // after the change; nullptr: removed
    };
    enum class Kind : uint8_t { kCreation, kLink, kRemoval, kRename, kExchange, kAttributes };
    Kind kind;
    std::shared_ptr<Inode> subject;
    std::string path;                   // of the subject before the change, or its new one if it had none
    std::string new_path{};             // of a rename or exchange
    std::vector<Entry> entries{};       // a rename has two: the old name, then the new one
    std::shared_ptr<Inode> made{};      // the created directory, if any
    std::shared_ptr<Inode> removed{};   // the removed directory, if any
    std::shared_ptr<Inode> moved_to{};  // the new parent, if the change moves something to another directory
    bool moves_directory = false;       // whether the thing moved to `moved_to` is a directory
    FileAttributes before{};            // of kAttributes
    uint64_t number = 0;                // from 0, among all changes of the tree
  };

  DiskTree();

  std::shared_ptr<Inode> find(const std::string& path) const;  // nullptr: no such file or directory
  // The entry for the last part of `path`, which is not the root.
  Place place(const std::string& path) const;

  // Creates a file or directory. `at` has a directory and no inode.
  std::shared_ptr<Inode> make(const Place& at, bool directory);
  // Adds a file or directory that has always been there, so it is durable. A container's disk begins empty, and adopts
  // each file of its image just before the first change. `at` is as for make(), and its directory is durable.
  std::shared_ptr<Inode> adopt(const Place& at, bool directory);
  // Creates a file that has no entry until link() gives it one.
  std::shared_ptr<Inode> make_unnamed();
  void link(const Place& at, const std::shared_ptr<Inode>& file);
  // Removes a file or an empty directory.
  void remove(const Place& what);
  // Moves `from` to `to`, which is free, or of the same type and without entries. A directory must not move below
  // itself.
  void rename(const Place& from, const Place& to);
  void exchange(const Place& one, const Place& other);
  void set_attributes(const std::shared_ptr<Inode>& inode, const std::string& path, const FileAttributes& attributes);

  const std::vector<Change>& unsynced() const { return changes_; }  // oldest first
  // Also makes attributes durable, so the inode may be a file.
  void sync(const Inode& directory);
  // Makes the changes with numbers below `changes` durable.
  void commit(uint64_t changes);
  // Applies a power loss: processes see the durable entries afterwards. holds(i) decides whether unsynced change i
  // survives. The calls go from the latest change to the earliest, and leave out changes that survive because a
  // surviving one depends on them.
  void lose_unsynced(const std::function<bool(size_t change)>& holds);
  // The same; returns the lost changes, oldest first.
  std::vector<Change> take_lost(const std::function<bool(size_t change)>& holds);

  // All files and directories except the root, sorted by path: durable() follows the durable entries, cached() those
  // that processes see.
  std::vector<std::pair<std::string, std::shared_ptr<Inode>>> durable() const;
  std::vector<std::pair<std::string, std::shared_ptr<Inode>>> cached() const;
  // An independent copy of the durable entries and contents. Everything in the copy is durable.
  DiskTree copy_of_durable() const;
  // An independent copy that also has the unsynced changes. `copies` receives its inodes, by number.
  DiskTree copy(std::map<uint64_t, std::shared_ptr<Inode>>& copies) const;
  // Replaces this tree by a copy of the durable part of `other`. New inodes continue this tree's numbering.
  void become(const DiskTree& other);

 private:
  void apply(Change change);
  void hold(const Change& change);  // makes it durable
  bool needs(const Change& change, const Change& earlier) const;
  void add_needed(size_t change, std::vector<bool>& held) const;  // marks the changes that it depends on

  std::shared_ptr<Inode> root_;
  std::vector<Change> changes_;  // not durable yet, oldest first
  uint64_t inodes_ = 0;          // created so far
  uint64_t changes_made_ = 0;
};

}  // namespace mneme::sim
