// Takes backups during a kv run, and restores the last one into a second cluster. oracle.h judges both.
//
//   take_during_faults()   backups into one folder. Their machine is often killed or loses power, during a backup or
//                          right after it. The folder must then have the last complete backup, or the new one
//   take_after_healing()   one more, which must succeed
//   restore()              into new nodes with another number of shards and other wall clocks. Shards split and nodes
//                          lose power meanwhile, and the restore is interrupted and repeated
//
// All three run in a fiber of the world, suspend, and return an error for a violation.
#pragma once

#include <optional>

#include "core/backup/progress.h"
#include "core/backup/remote.h"
#include "core/cluster/config.h"
#include "sim/store/backups/oracle.h"
#include "sim/store/cluster/nodes.h"
#include "sim/world/machine.h"

namespace mneme::sim {

class KvBackups {
 public:
  // Adds its machines to the world. All references outlive the object. `logs`: null if replicas are not observed.
  KvBackups(World& world, fiber::Scope& scope, const Options& options, const KvNodes& nodes, const AgreedLogs* logs);

  Result<void> take_during_faults();  // may be cancelled
  Result<void> take_after_healing(const std::vector<uint32_t>& serving, const std::function<bool()>& must_succeed);
  Result<void> restore();

 private:
  uint64_t draw(uint64_t lowest, uint64_t highest);
  // Runs a process to its end. If it `may_crash`, it sometimes does so after some progress; the result is kClosed then.
  Result<void> run_tool(Machine& machine, Machine::Program program, bool may_crash = false);
  void crash(Machine& machine);
  Result<void> take(uint32_t through_machine, Duration retry_timeout, bool may_crash);
  Result<void> judge_folder();
  void boot_target(size_t nth);
  void disturb_targets();
  Result<void> restore_repeatedly(const backup::Access& access);

  World& world_;
  fiber::Scope& scope_;
  const Options& options_;
  const KvNodes& nodes_;
  const AgreedLogs* logs_;
  Machine& tool_;     // its disk is the folder
  Machine& checker_;  // takes a backup of the restored cluster
  std::vector<Machine*> targets_;
  node::Config target_config_;
  Result<void> target_end_;  // an error: one of those nodes has ended by itself
  uint64_t draws_ = 0;
  uint64_t reports_ = 0;  // of progress, by the running process
  backup::Progress progress_;
  std::optional<Result<void>> tool_result_;
  // Of the last backup that has succeeded; nothing: none has. The folder must not be older.
  std::optional<LogEnds> promised_;
};

}  // namespace mneme::sim
