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
  std::string what;     // as for MachineDisk::will_change()
  std::string path;     // as without_numbers() returns it
  uint32_t nth = 1;     // among the server's changes with the same `what` and `path`, since the faults began
  uint32_t server = 0;  // 0: the one that the fault strikes
  WorldTime delay = 0;

  std::string kind() const;  // "removal of f"
  std::string text() const;  // "the 3rd removal of f"
};

// Makes "wal/log-*.tmp" of "wal/log-00a7.tmp": numbers in names shift with every change of a program.
std::string without_numbers(std::string_view path);

struct FileChange {
  WorldTime at = 0;
  Cue cue;  // for a fault right behind this change; names the server
};

// What a run shall report about its files. Asking does not change the run.
struct FileSurvey {
  bool lists_changes = false;
  uint32_t most_disk_states = 0;     // at the last crash that has a cue
  uint32_t changes_after_crash = 0;  // lists so many of that server's next changes, also after the healing
};

struct FileReport {
  static constexpr size_t kMaxChanges = 1'000'000;

  std::vector<FileChange> changes = {};    // by servers while faults could strike, oldest first
  uint64_t changes_before = 0;             // during the setup
  uint64_t changes_beyond = 0;             // that kMaxChanges has kept out of `changes`
  std::vector<uint64_t> disk_states = {};  // codes of sim/world/file_system/loss_script.h
  bool has_all_disk_states = true;
};

}  // namespace mneme::sim
