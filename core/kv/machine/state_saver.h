// Puts the parts of a group's state that are no keys into the table's runs, and restores them: sessions, scripts, locks
// and the shard map. Remembers what the runs have, so that it writes only changes. checkpoint.h does the I/O.
#pragma once

#include <memory>

#include "core/kv/machine/group_state.h"
#include "core/kv/stored/summary.h"
#include "core/storage/version.h"

namespace mneme::kv {

struct Frozen;

class StateSaver {
 public:
  explicit StateSaver(GroupState& state)
      : state_(state), table_(state.table()), sessions_(state.sessions()), scripts_(state.scripts()) {}

  // Seals all changes, including those of the sessions and the shard map, and fills in all of `summary` but the term.
  Frozen freeze(Summary& summary);
  // Gives a new group the state of a checkpoint, except for the sessions and the shard map. Call mark_saved() after
  // these were restored from `files`.
  void restore(const std::shared_ptr<const Summary>& summary, std::shared_ptr<const storage::Version> files);
  Result<void> restore_map(std::string_view encoded);                      // kCorrupt, kUnsupported
  Result<void> restore_commits(std::string_view encoded, uint32_t parts);  // kCorrupt
  void mark_saved();
  // For a split child, which shares the runs of its parent.
  void inherit(const StateSaver& parent) { saved_commits_ = parent.saved_commits_; }

 private:
  void save_commits(bool has_other_runs);

  GroupState& state_;
  Table& table_;
  SessionTable& sessions_;
  ScriptTable& scripts_;
  uint64_t saved_lineage_ = 0;  // Runs::lineage() of the runs that have what was saved
  uint64_t saved_map_bytes_ = 0;
  struct SavedCommits {
    uint64_t digest = 0;
    uint32_t parts = 0;
  } saved_commits_;
};

}  // namespace mneme::kv
