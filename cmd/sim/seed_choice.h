// Chooses the seeds of `mneme sim` from --seeds, --seed, --for and --shard.
#pragma once

#include <algorithm>
#include <string>

#include "cmd/sim/seed_part.h"
#include "cmd/sim/sim_flags.h"

namespace mneme::cmd {

inline constexpr uint64_t kLastOfEndlessSeeds = UINT64_MAX / 2;  // The last seed if --for is given without seeds.

// What `sim` was asked to run.
struct Wanted {
  SeedRange all;         // The seeds of all parts together.
  SeedRange seeds;       // The seeds of this part.
  SeedPart part;         // Which part of `all` this process runs.
  int64_t limit_ns = 0;  // The time limit from --for, or 0 for none.

  bool is_endless() const { return limit_ns > 0 && all.last == kLastOfEndlessSeeds; }
  uint64_t not_run(uint64_t done) const { return is_endless() ? 0 : seeds.count() - std::min(done, seeds.count()); }
};

// Fails with kInvalid if a flag is wrong.
Result<Wanted> choose_seeds(const SimFlags& flags);

// Returns "1..200".
std::string text_of(const SeedRange& seeds);
// Returns "seeds 68..134 of 1..200: part 1 of 3 (from 0), chosen by CI_NODE_INDEX=2 and CI_NODE_TOTAL=3".
std::string part_in_words(const Wanted& wanted);
// Tells on stderr that other machines must simulate the other seeds. The log of a CI job then has this line, even if
// stdout goes to a file or the job is killed.
void announce_part(const Wanted& wanted);

}  // namespace mneme::cmd
