// The simulated disk as one process uses it: implements env::Disk over the machine's DiskState (disk_state.h), which
// has the files and the fault model.
//
// MachineDisk adds latencies and the process's open files. Operations of several fibers overlap. A write or truncation
// changes the page cache when it is called; every other operation takes effect when its latency has passed. A machine
// has at most one process, so no two MachineDisks use a DiskState at the same time.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "core/env/disk.h"
#include "core/fiber/fiber.h"
#include "sim/world/disk_state.h"
#include "sim/world/event.h"
#include "sim/world/trace.h"

namespace mneme::sim {

class Machine;

class MachineDisk final : public env::Disk {
 public:
  MachineDisk(Machine& machine, DiskState& state);
  ~MachineDisk() override;

  Result<std::unique_ptr<env::File>> open(const std::string& path, env::OpenMode mode) override;
  Result<std::vector<std::string>> list(const std::string& directory) override;
  Result<void> make_dir(const std::string& path) override;
  Result<void> rename(const std::string& from, const std::string& to) override;
  Result<void> remove(const std::string& path) override;
  Result<void> sync_dir(const std::string& directory) override;
  Result<std::unique_ptr<env::DirectoryLock>> lock(const std::string& directory) override;
  uint64_t free_bytes() override;

  // Called when the process crashes: wakes the fibers that wait for operations, which then throw Cancelled.
  void crashed();
  // Delays the pending operation that began last, if there is one. Others overtake it.
  void stall_last(WorldTime until);
  // For how long the oldest pending operation has run; 0: there is none.
  WorldTime longest_pending() const;
  size_t open_files() const { return open_files_; }

  enum class Kind : uint8_t { kRead, kWrite, kSync, kMeta };
  // Suspends for the latency of an operation on `bytes` bytes. Returns the operation's number, which names it in
  // decisions. Throws Cancelled if the process crashes meanwhile.
  Result<uint64_t> take_time(Kind kind, uint64_t bytes, const RunTrace::Step& step);
  // Suspends for the latency of a sync that also writes `bytes` bytes, and completes the sync. kIo: the sync has
  // failed.
  Result<void> sync(DiskSync what, std::string_view path, uint64_t bytes = 0);

  // Call just before a change takes effect. `what`: "creation", "write", "truncation", "rename", "removal", "change"
  // (of attributes) or "sync". If a crash waits for the gap before this change (sim/faults/cues.h), suspends until the
  // crash has struck, and throws Cancelled.
  Result<void> will_change(std::string_view what, std::string_view path);

 private:
  friend class MachineFile;
  struct Operation;
  bool hangs(const Operation& operation) const;
  Result<std::shared_ptr<Inode>> directory(const std::string& path, const char* operation);

  Machine& machine_;
  DiskState& state_;
  std::vector<Operation*> pending_;  // on the stacks of the fibers in take_time()
  size_t open_files_ = 0;
};

}  // namespace mneme::sim
