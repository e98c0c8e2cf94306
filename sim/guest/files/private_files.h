// The simulator's record of the files of a Workplace (sandbox/host_view.h). Their content is only in Linux, and not on
// the simulated disk.
//
// A file of the host shows its real times, so that make, git and Python find their caches valid. From its first change
// on, a file has simulated times. A directory always has simulated times, because other programs change the host's /tmp
// at any time.
#pragma once

#include <map>
#include <set>

#include "sim/guest/sandbox/sandbox.h"
#include "sim/world/disk_tree.h"

namespace mneme::sim::guest {

class PrivateFiles {
 public:
  explicit PrivateFiles(const Sandbox& sandbox)
      : root_(::dup(sandbox.root().get())), devices_(sandbox.private_devices()) {}

  bool has(const struct stat& status) const { return devices_.contains(status.st_dev); }
  // Returns null if the guest has not changed the file.
  FileAttributes* find(const struct stat& status);
  // Gives the file simulated times, which start as the times that it has shown so far.
  FileAttributes& keep(const struct stat& status);
  // Call before the guest changes a file without removing it. The descriptor may refer to a copy afterwards.
  void will_change(const HostFd& file);
  // An overlay gives a new hard link to a copied file another inode number, but the guest must see one file.
  void linked(const struct stat& original, const struct stat& link);
  // Replaces the device numbers, inode numbers and times that differ between runs. The caller applies the times from
  // find().
  void show(struct stat& status);
  ino_t shown_number(dev_t device, ino_t real);

 private:
  using Key = std::pair<dev_t, ino_t>;

  Key key_of(dev_t device, ino_t real) const;

  const HostFd root_;
  const std::set<dev_t> devices_;
  std::map<Key, FileAttributes> changed_;  // None of these four maps is ever iterated.
  std::map<Key, Key> originals_;           // The original of each link that has an inode number of its own.
  // Inode numbers for the files that the host lacks, assigned in the order in which the guest saw the files.
  std::map<Key, ino_t> new_numbers_;
  std::map<dev_t, dev_t> shown_devices_;  // Assigned in the order in which the guest saw the devices.
  // Kept open, because an overlay keeps the inode number of a copied file only while the file is in use or cached.
  std::vector<HostFd> copied_;
};

}  // namespace mneme::sim::guest
