// A cue ties a fault to a change of a file, such as "the 3rd removal of f", instead of a time.
//
// The fault strikes `delay` after that change. A crash strikes earlier if its server is about to make the next change,
// so it stays in the same gap when the program becomes faster or slower:
//
//   create t    write t    remove f  |  rename t
//                                    ^ kills on=n1 after=removal:f after_nth=3 after_delay=0.5s
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "sim/world/event.h"

namespace mneme::sim {

struct Cue {
  std::string what;     // The kind of change, as passed to MachineDisk::will_change().
  std::string path;     // The result of without_numbers().
  uint32_t nth = 1;     // Counts the server's changes with the same `what` and `path`, since the faults began.
  uint32_t server = 0;  // 0 means the server that the fault strikes.
  WorldTime delay = 0;

  std::string kind() const;  // "removal of f"
  std::string text() const;  // "the 3rd removal of f"
};

// Turns "wal/log-00a7.tmp" into "wal/log-*.tmp", because numbers in names shift with every change of a program.
std::string without_numbers(std::string_view path);

struct FileChange {
  WorldTime at = 0;
  Cue cue;  // The cue for a fault right after this change. Its `server` is set.
};

// What a run shall report about its files. Asking does not change the run.
struct FileSurvey {
  bool lists_changes = false;
  uint32_t most_disk_states = 0;     // How many disk states to list at the last crash that has a cue.
  uint32_t changes_after_crash = 0;  // How many of that server's next changes to list, even after the healing.
};

struct FileReport {
  static constexpr size_t kMaxChanges = 1'000'000;

  std::vector<FileChange> changes = {};    // The servers' changes while faults could strike, oldest first.
  uint64_t changes_before = 0;             // Changes during the setup.
  uint64_t changes_beyond = 0;             // Changes that kMaxChanges has kept out of `changes`.
  std::vector<uint64_t> disk_states = {};  // codes of sim/world/file_system/loss_script.h
  bool has_all_disk_states = true;
};

}  // namespace mneme::sim
