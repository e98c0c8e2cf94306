// Keeps the disks of a preparation (preparation.h) for all runs of one command, such as `sim` or `shrink`.
//
//   if (disks.fill_once([&] { ...; disks.store(trees); })) disks.install(machine);
//
// Each run has a process of its own, so the disks lie in a memory file that these processes inherit. save() keeps
// them for later commands, under a name that must change with each input of the preparation.
#pragma once

#include <functional>
#include <set>
#include <vector>

#include "sim/guest/host/host_fd.h"
#include "sim/world/machine.h"

namespace mneme::sim::guest {

class PreparedDisks {
 public:
  // The wall clocks of the preparation are this far behind, so that no file seems to come from the future.
  static constexpr int64_t kAgeMs = 3'600'000;

  PreparedDisks();

  // Calls `prepare` unless some process has stored the disks. Blocks while another process is in this call. Returns
  // whether the disks are there now.
  bool fill_once(const std::function<void()>& prepare);
  // Stores what processes see on the disks of machines 1, 2..., and the remarks of their run. Fails with kNoSpace if
  // memory is short.
  Result<void> store(const std::vector<const DiskTree*>& disks, const std::set<std::string>& remarks);
  // Makes the machine's stored files the durable content of its disk, and repeats the remarks. No effect if nothing is
  // stored.
  void install(Machine& machine) const;
  bool is_filled() const;

  // For `prepare` of fill_once(): stores the disks of `other`.
  void copy(const PreparedDisks& other) { fill(as_bytes(other.file_.content())); }

  // A failure is harmless, and is not reported. Removes the least recently used files of the folder.
  void save(const std::string& path) const;
  // For `prepare` of fill_once(). Returns false if the file is missing or damaged.
  bool load(const std::string& path);

 private:
  bool fill(ByteView images);

  HostFd file_;  // for each disk: a length of 8 bytes, and the image
};

}  // namespace mneme::sim::guest
