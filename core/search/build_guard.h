// Finds an index whose build ends the process, and lets the node start without it.
//
// An index is *on trial* from the beginning of its build until it is ready and the node has replayed its log. Before a
// trial, the guard adds one to the index's count of process deaths in the file `builds`; after the trial, it subtracts
// that again:
//
//   start 1   builds a and b, and dies       the file has (a, 1), (b, 1)
//   start 2   the same                       (a, 2), (b, 2); from now on these two are built one at a time
//   start 3   builds a, and dies             (a, 3), (b, 2)
//   start 4   builds b, and pauses a
//
// The deaths may have been kills, so a paused index is tried again after a time that grows with their number, as a
// halted replica is (core/replica/replay_guard.h). The file is never synced, and an error in writing it is ignored: a
// lost or damaged file only costs further deaths.
//
// Format; integers are little-endian: number of indexes u32; for each: XXH3 of its name u64, deaths u32; XXH3 of all
// that.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>

#include "core/env/env.h"
#include "core/fiber/sync.h"

namespace mneme::search {

inline constexpr char kBuildsFile[] = "builds";
// Returns the content of that file. `deaths` is keyed by the hash of an index's name.
[[nodiscard]] std::string encode_deaths(const std::map<uint64_t, uint32_t>& deaths);

class BuildGuard {
 public:
  struct Pause {
    uint32_t deaths = 0;
    Instant until;
  };

  // `env` outlives this object.
  BuildGuard(Env& env, Duration election_timeout) : env_(env), election_timeout_(election_timeout) {}

  // Whether a shard may begin to build the index now. A shard without keys needs no trial, unless a process has died.
  bool allows(std::string_view name, bool has_keys) const;
  std::optional<Pause> pause_of(std::string_view name) const;

  // Begins and ends trials. `indexes` says for each name whether that index is ready on all shards, and leaves out the
  // indexes that are given up. Returns true if the results of allows() have changed. Suspends.
  bool review(const std::map<std::string, bool>& indexes, bool has_replayed);
  // Call at an orderly shutdown, which must not count as a death. Suspends.
  void close();

 private:
  struct Trial {
    uint32_t deaths = 0;      // How many earlier processes died during a trial of the index.
    bool is_counted = false;  // The file counts one more death, for the current trial.
    bool is_allowed = false;  // The trial is counted and the file is written, so the build may begin.
    std::optional<Instant> paused_until;
  };

  void load();
  bool update_trials(const std::map<std::string, bool>& indexes, bool has_replayed);
  void save();

  Env& env_;
  const Duration election_timeout_;
  std::map<uint64_t, Trial> trials_;  // Keyed by the hash of the index's name.
  std::set<uint64_t> announced_;      // The indexes whose pause has been logged.
  bool is_loaded_ = false;
  bool is_closed_ = false;
  bool is_saving_ = false;
  fiber::Condition saved_{env_.scheduler};
};

}  // namespace mneme::search
