// Finds a log entry that ends the process whenever it is applied, and halts only the replica that has it.
//
// The file `replay` exists from a start until the replicas have applied the entries that the log had then. If a start
// finds the file, the last process has died in its replay. So the new process applies these entries one at a time.
// Before each, it counts a death for the entry in the file, and takes that back once the entry is applied:
//
//   start 1   dies at entry 7       the file is empty
//   start 2   dies at entry 7       the file has (group 2, entry 7, 1 death)
//   start 3   dies at entry 7       (2, 7, 2 deaths)
//   start 4   halts group 2 before entry 7, and serves all other groups
//
// The deaths may have been kills, so a halted replica tries again after a pause that grows with their number. A
// snapshot beyond the entry also ends the halt (core/node/rescue.h). The file is never synced, and an error in writing
// it is ignored: a lost or damaged file only costs further deaths.
//
// Format; integers are little-endian: number of entries u32; for each: group u64, index u64, deaths u32; XXH3 of all
// that.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>

#include "core/env/env.h"
#include "core/fiber/sync.h"
#include "core/store/ids.h"

namespace mneme::replica {

class ReplicaTable;

inline constexpr char kReplayFile[] = "replay";

// An entry during which processes have died.
struct FatalEntry {
  LogIndex index;
  uint32_t deaths = 0;
  std::string commands;                 // The names of the entry's commands, for people. Set only for a halted replica.
  std::optional<Instant> halted_until;  // Nullopt if the replica may try the entry.

  // Returns the message "halted: ...", for the log and for readiness.
  std::string sentence(GroupId group, Instant now) const;
};
using FatalEntries = std::map<GroupId, FatalEntry>;

std::string encode_fatal_entries(const FatalEntries& entries);

class ReplayGuard {
 public:
  // All references outlive the ReplayGuard.
  ReplayGuard(Env& env, ReplicaTable& replicas, Duration election_timeout)
      : env_(env), replicas_(replicas), election_timeout_(election_timeout), changed_(env.scheduler) {}

  // Call after the replicas are opened, and before their first time slice. Suspends.
  void open();
  // The fiber that writes the file. Returns when the replay is over, or after close().
  void run();
  // For an orderly end, which is no death. Suspends until run() has returned.
  void close();

  // Whether the replica may apply its next entry now. If not, it is woken when it may.
  bool allows(GroupId group, LogIndex index);
  void applied(GroupId group);
  const FatalEntry* halt_of(GroupId group) const;  // Null if the replica is not halted.

 private:
  // The entry that the file counts one more death for.
  struct Attempt {
    GroupId group;
    LogIndex index;
    std::optional<Instant> noted_at;  // When the file had the attempt. Nullopt while the file is being written.
    bool has_begun = false;
  };

  void load();
  void halt(GroupId group, FatalEntry& entry);
  void review();
  void count_death(FatalEntries& entries) const;  // Counts a death for the entry of attempt_.
  void save();
  void wake(GroupId group);

  Env& env_;
  ReplicaTable& replicas_;
  const Duration election_timeout_;
  std::unique_ptr<env::File> file_;   // Null if the file cannot be opened, or the replay is over.
  bool is_careful_ = false;           // the last process has died in its replay
  std::map<GroupId, LogIndex> ends_;  // The last log index at the start, for each replica that has not applied it yet.
  FatalEntries fatal_;                // Includes the deaths of earlier processes.
  std::map<GroupId, LogIndex> asking_;  // replicas that wait for their attempt
  std::optional<Attempt> attempt_;
  bool is_file_old_ = false;
  Instant write_again_at_{INT64_MIN};  // after an error, such as a full disk
  bool is_closed_ = false;
  bool is_running_ = false;
  fiber::Condition changed_;
};

}  // namespace mneme::replica
