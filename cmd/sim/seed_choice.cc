#include "cmd/sim/seed_choice.h"

#include <fmt/format.h>

#include "cmd/common/child_program.h"
#include "cmd/common/messages.h"
#include "cmd/common/plain_text.h"
#include "cmd/input/values.h"
#include "core/base/hash.h"

namespace mneme::cmd {

namespace {

// Returns the full id of a commit. Runs git in the current folder, unless `name` is a full id. An abbreviated id
// that git does not find is returned as it is.
Result<std::string> commit_id(const std::string& name) {
  constexpr std::string_view kHexDigits = "0123456789abcdef";
  constexpr size_t kShortestId = 7;
  if (name.size() == 40 && name.find_first_not_of(kHexDigits) == name.npos) return name;
  std::string id = output_of({"git", "rev-parse", "--verify", name + "^{commit}"}).value_or("");
  id = id.substr(0, id.find('\n'));
  // A machine that has only the program cannot complete an abbreviated id, such as GitLab's CI_COMMIT_SHORT_SHA.
  if (id.empty() && name.size() >= kShortestId && name.find_first_not_of(kHexDigits) == name.npos) return name;
  if (id.size() < 40 || id.find_first_not_of(kHexDigits) != id.npos)
    return fail(ErrorCode::kInvalid, fmt::format("--seeds git:{0}: git finds no commit '{0}' in this folder; write the "
                                                 "full id of the commit, which has 40 digits",
                                                 name));
  return id;
}

}  // namespace

Result<Wanted> choose_seeds(const SimFlags& flags) {
  Wanted wanted;
  SeedRange& seeds = wanted.seeds;
  const std::string text = flags.seed.empty() ? flags.seeds : flags.seed;
  if (text.starts_with("git:")) {
    // The id of the commit determines the first seed, so each commit is tested with other seeds.
    const std::string commit = TRY(commit_id(text.substr(4)));
    const uint64_t start = xxh3(commit) >> 16;
    seeds = {start, start + 199};
  } else if (!text.empty()) {
    seeds = TRY(parse_seeds(text));
    if (flags.seed.empty() && !text.contains("..") && seeds.first > 1)
      warn(fmt::format("--seeds {0} runs only the seed {0}; for {0} seeds, write --seeds 1..{0}", seeds.first));
  }
  if (!flags.for_time.empty()) {
    wanted.limit_ns = TRY(parse_duration(flags.for_time));
    if (wanted.limit_ns == 0) return fail(ErrorCode::kInvalid, "--for 0: write a time above zero, such as 60s");
    if (text.empty()) seeds.last = kLastOfEndlessSeeds;
  }
  // A parallel job that repeats one seed does not divide it.
  if (flags.seed.empty() || !flags.shard.empty()) wanted.part = TRY(find_seed_part(flags.shard));
  wanted.all = seeds;
  seeds = TRY(wanted.part.of(seeds));
  return wanted;
}

std::string text_of(const SeedRange& seeds) { return fmt::format("{}..{}", seeds.first, seeds.last); }

std::string part_in_words(const Wanted& wanted) {
  const SeedPart& part = wanted.part;
  const std::string words = wanted.is_endless()
                                ? fmt::format("seeds from {} on", wanted.seeds.first)
                                : fmt::format("seeds {} of {}", text_of(wanted.seeds), text_of(wanted.all));
  if (part.chosen_by.empty()) return words + ", not divided among CI jobs";
  return fmt::format("{}: part {} of {} (from 0), chosen by {}", words, part.index, part.count, part.chosen_by);
}

void announce_part(const Wanted& wanted) {
  if (wanted.part.count == 1) return;
  print_plain(stderr, "simulating only {}; --shard 0/1 simulates all\n", part_in_words(wanted));
  if (wanted.part.in_matrix)
    print_plain(stderr,
                "this job belongs to a parallel:matrix; unless all its jobs run the same command, nobody simulates the "
                "other seeds\n");
}

}  // namespace mneme::cmd
