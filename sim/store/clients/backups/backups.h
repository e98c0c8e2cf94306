// Takes backups during a kv run, and restores the last one into a second cluster. oracle.h judges both.
//
//   take_during_faults()   backups into one folder. They often meet a crash of their machine or a failed disk call.
//                          The folder must then have the last complete backup, or the new one
//   take_after_healing()   one more, which must succeed. Then a file of the folder is damaged: verifying must fail, and
//                          the next backup must replace the file or refuse the folder
//   restore()              into new nodes with another number of shards and other wall clocks. Shards split and nodes
//                          lose power meanwhile, and the restore is interrupted and repeated. Then commands that would
//                          overwrite the new cluster or the backup must be refused
//
// All three run in a fiber of the world, suspend, and return an error for a violation.
#pragma once

#include <optional>

#include "core/backup/progress.h"
#include "core/backup/remote.h"
#include "core/cluster/config.h"
#include "sim/store/clients/backups/oracle.h"
#include "sim/store/cluster/disks/tool_machine.h"
#include "sim/store/cluster/nodes.h"

namespace mneme::sim {

class KvBackups {
 public:
  // Adds its machines to the world. All references outlive the object. `logs`: null if replicas are not observed.
  KvBackups(World& world, fiber::Scope& scope, const Options& options, const KvNodes& nodes, const AgreedLogs* logs);

  Result<void> take_during_faults();  // may be cancelled
  Result<void> take_after_healing(const std::vector<uint32_t>& serving, const std::function<bool()>& must_succeed);
  Result<void> restore();

 private:
  uint64_t draw(uint64_t lowest, uint64_t highest) { return tool_.draw(lowest, highest); }
  // Runs a process to its end. If it `may_crash`, it is often interrupted; the result is kClosed then.
  Result<void> run_tool(Machine::Program program, bool may_crash = false);
  Result<void> take(uint32_t through_machine, Duration retry_timeout, bool may_crash);
  Result<void> judge_folder();
  Result<void> damage_folder(uint32_t through_machine);
  Result<void> check_refusals(const backup::Access& access);
  void boot_target(size_t nth);
  void disturb_targets();
  Result<void> restore_repeatedly(const backup::Access& access);

  World& world_;
  fiber::Scope& scope_;
  const Options& options_;
  const KvNodes& nodes_;
  const AgreedLogs* logs_;
  ToolMachine tool_;     // its disk is the folder
  ToolMachine checker_;  // takes a backup of the restored cluster
  std::vector<Machine*> targets_;
  node::Config target_config_;
  Result<void> target_end_;    // an error: one of those nodes has ended by itself
  uint64_t reports_ = 0;       // of progress, by the running process
  uint64_t fatal_report_ = 0;  // that process crashes soon after this one; 0: none
  backup::Progress progress_;
  // Of the last backup that has succeeded; nothing: none has. The folder must not be older.
  std::optional<LogEnds> promised_;
};

}  // namespace mneme::sim
