// The sums over all seeds of `mneme sim`, and how they are printed for people and as JSON.
#pragma once

#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "cmd/sim/corpus.h"
#include "cmd/sim/failure.h"
#include "cmd/sim/properties.h"
#include "cmd/sim/seed_choice.h"

namespace mneme::cmd {

// Identifies a run within a batch.
struct RunId {
  uint64_t seed;
  sim::Branches branches;
  auto operator<=>(const RunId&) const = default;
};

// What both runs of a seed must agree on, with --verify.
struct Fingerprint {
  uint64_t trace_hash = 0;  // 0: the run has crashed
  sim::RunVerdict verdict = sim::RunVerdict::kPassed;
  bool operator==(const Fingerprint&) const = default;
};

// Sums over all seeds. Branches count only where a name or comment says so.
struct Tally {
  uint64_t done = 0;
  std::set<uint64_t> failed;                     // Seeds whose run or one of whose branches failed.
  std::map<uint64_t, std::string> inconclusive;  // Seeds with an inconclusive run or branch, and the first summary.
  uint64_t branches = 0;
  uint64_t failed_branches = 0;
  int64_t branches_cpu_us = 0;
  uint64_t branches_hash = 0;
  uint64_t events = 0;
  uint64_t operations = 0;
  uint64_t unknown = 0;
  uint64_t faults = 0;
  uint64_t stalls = 0;
  int64_t virtual_ns = 0;
  int64_t cpu_us = 0;
  int64_t peak_rss_kib = 0;  // The peak of the seed that used most memory.
  uint64_t peak_seed = 0;    // The seed that reached peak_rss_kib.
  struct OfKind {
    uint64_t seeds = 0;
    int64_t cpu_us = 0;
  };
  std::map<std::string, OfKind> kinds;         // empty unless seeds draw their kind
  ProbeCounts probes{};                        // including branches
  std::map<RunId, Fingerprint> hashes;         // The fingerprints of the first runs.
  std::map<RunId, Fingerprint> second_hashes;  // The fingerprints of the second runs, with --verify.
  std::vector<Failure> failures;
  std::optional<CorpusResult> corpus;  // with --corpus
  std::vector<RunId> diverged;         // both runs exist, but have different hashes, or only one exists
  std::set<std::string> remarks;       // The remarks of all runs.
  Properties properties;               // including branches

  std::set<uint64_t> diverged_seeds() const {
    std::set<uint64_t> seeds;
    for (const RunId& run : diverged) seeds.insert(run.seed);
    return seeds;
  }
  std::set<uint64_t> not_passed() const {
    std::set<uint64_t> seeds = diverged_seeds();
    seeds.insert(failed.begin(), failed.end());
    for (const auto& [seed, summary] : inconclusive) seeds.insert(seed);
    return seeds;
  }
  uint64_t passed() const {
    // A seed may have only its second run.
    const auto is_done = [&](uint64_t seed) { return hashes.contains({seed, {}}); };
    return done - static_cast<uint64_t>(std::ranges::count_if(not_passed(), is_done));
  }
};

// Adds the outcome of a seed or branch to the sums.
void count(const SeedOutcome& outcome, Tally& t);

// The value of the option `kind` that the seed draws. Empty if the system lacks that option, or if any option is set.
std::string drawn_kind(const sim::Recipe& recipe, uint64_t seed);

// Returns "12.3 s" or "4 min 05 s".
std::string human_seconds(double s);

// Returns the object that --json prints. `hash` combines the trace hashes of all seeds.
nlohmann::ordered_json to_json(const Tally& t, const sim::Recipe& recipe, const Wanted& wanted, double wall_s,
                               uint64_t hash, int exit);
void print_summary(const Tally& t, const sim::Recipe& recipe, double wall_s, uint64_t hash, const Wanted& wanted,
                   bool verbose);

}  // namespace mneme::cmd
