// Says in words what a power loss has undone, by comparing the disk before and after.
//
//   LossReport report(tree, journal, lies);
//   ...                                       // the power loss
//   report.losses(lost_changes);              // "the folder etcd, with 4 files", saved by "fsync of the data folder"
//
// The report leaves out what no program can miss: the contents of a lost folder, files that were removed again, and
// writes that changed no byte.
#pragma once

#include <map>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "sim/world/file_system/journal.h"
#include "sim/world/trace.h"

namespace mneme::sim {

class LossReport {
 public:
  // `lies` are the syncs that have returned without an effect. The tree and these syncs must outlive the report.
  LossReport(const DiskTree& tree, Journal& journal, std::span<const DiskSync> lies);

  // The likeliest causes of a failure come first: lost names, then lost content, then removals and attributes.
  std::vector<DiskLoss> losses(std::span<const DiskTree::Change> lost) const;

 private:
  // A file or directory before the power loss.
  struct Before {
    std::string path;
    std::vector<uint64_t> written{};      // sectors with an unsynced write, ascending
    std::optional<SparseBytes> cached{};  // Absent if all content was durable.
    SparseBytes on_ext4{};                // the content that ext4 keeps for certain
  };

  std::string describe(const DiskTree::Change& change) const;
  std::optional<DiskLoss> lost_content(const Inode& inode, const Before& before) const;
  std::string sync_of(const Inode& inode, const std::string& path) const;

  const DiskTree& tree_;
  std::span<const DiskSync> lies_;
  uint64_t ext4_changes_;                // Journal::committed_changes()
  std::map<uint64_t, Before> before_;    // Keyed by Inode::number.
  std::vector<std::string> file_paths_;  // The paths of all files before the power loss.
};

}  // namespace mneme::sim
