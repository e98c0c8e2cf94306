#include "cmd/sim/disks/crash_search.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <map>
#include <nlohmann/json.hpp>
#include <set>

#include "cmd/common/child_program.h"
#include "cmd/common/exit_code.h"
#include "cmd/common/messages.h"
#include "cmd/common/plain_text.h"
#include "cmd/common/process.h"
#include "cmd/common/program_build.h"
#include "cmd/common/safe_line.h"
#include "cmd/common/text_layout.h"
#include "cmd/sim/disks/crash_counts.h"
#include "cmd/sim/disks/recoveries.h"
#include "cmd/sim/seed_lanes.h"
#include "cmd/sim/tally.h"
#include "sim/run/crash_points.h"
#include "sim/run/trials.h"

namespace mneme::cmd {

namespace {

// A crash point of the run without faults, or of a recovery.
struct CrashPlace {
  std::shared_ptr<const sim::CrashPoints> points;
  size_t point;
  size_t number;        // The index among all places of the seed.
  std::string earlier;  // Describes the crash before the recovery. Empty for a first crash.
};

std::string crash_in_words(const sim::Cue& cue, uint64_t disk_state) {
  return fmt::format("{} after a {}", disk_state == 0 ? "kill" : "power loss", cue.kind());
}

// The failures of one seed that have the same property and kind of summary.
struct AlikeFailures {
  CrashRun first;  // Its `point` is a CrashPlace::number.
  std::optional<sim::Recipe> recipe;
  SeedOutcome outcome;                           // The outcome of `first`.
  std::map<std::string, std::set<size_t>> gaps;  // The points, keyed by the kind of crash and of the change before it.
};

class CrashSearch {
 public:
  CrashSearch(const SimFlags& flags, const sim::Recipe& recipe, const Wanted& wanted)
      : flags_(flags), recipe_(recipe), wanted_(wanted), jobs_(flags.jobs ? flags.jobs : usable_cores()) {}

  int run();

 private:
  using Clock = std::chrono::steady_clock;

  double elapsed() const { return std::chrono::duration<double>(Clock::now() - begin_).count(); }
  bool run_all(size_t count, const std::function<sim::Recipe(size_t)>& recipe_of,
               const std::function<void(SeedOutcome)>& take);
  std::string progress() const;
  void search_seed();
  void search_recoveries(const sim::CrashPoints& points);
  void run_places(std::span<const CrashPlace> places);
  bool run_batch(std::span<const CrashPlace> batch);
  sim::Recipe recipe_of(const CrashPlace& place, uint64_t disk_state) const;
  void judge(const CrashPlace& place, uint64_t disk_state, SeedOutcome outcome);
  void add_failure(const sim::Recipe& failed, SeedOutcome outcome, const std::string& suffix, std::string_view where);
  int finish();

  const SimFlags& flags_;
  sim::Recipe recipe_;  // Has the current seed.
  const Wanted& wanted_;
  const unsigned jobs_;
  const Clock::time_point begin_ = Clock::now();
  Tally tally_;
  CrashCounts counts_;
  uint64_t hash_ = 0;                            // Combines the trace hashes of all runs, in any order.
  std::map<std::string, AlikeFailures> causes_;  // The current seed's failures, keyed by sim::signature_of().
  std::set<size_t> failed_points_;               // Reset for each seed.
  Recoveries recoveries_;                        // Reset for each seed.
  std::string refusal_;                          // see SeedOutcome::refused()
  bool is_healthy_ = true;
};

// Returns false if some runs were not completed.
bool CrashSearch::run_all(size_t count, const std::function<sim::Recipe(size_t)>& recipe_of,
                          const std::function<void(SeedOutcome)>& take) {
  if (count == 0) return true;
  const LanePlan plan{
      .run = [&](uint64_t nth) { return Case{.recipe = recipe_of(nth), .black_box_only = flags_.black_box_only}; },
      .first = 0,
      .last = count - 1,
      .lanes = static_cast<unsigned>(std::min<size_t>(jobs_, count))};
  size_t done = 0;
  const auto count_and_take = [&](SeedOutcome outcome) {
    if (outcome.refused()) {
      refusal_ = fmt::format("seed {}: {}", outcome.seed, safe_line(outcome.result.summary));
      return false;
    }
    ++done;
    cmd::count(outcome, tally_);
    hash_ += mix(outcome.result.trace_hash);
    take(std::move(outcome));
    return true;
  };
  is_healthy_ &= run_lanes(plan, count_and_take, [&] {
    log_progress(progress());
    return !interrupted && (wanted_.limit_ns == 0 || elapsed() * 1e9 < static_cast<double>(wanted_.limit_ns));
  });
  return done == count;
}

std::string CrashSearch::progress() const {
  if (counts_.points == 0) return fmt::format("seed {}: listing the crash points", recipe_.seed);
  if (counts_.second_points_done < counts_.second_points)
    return fmt::format("{} of {} crash points of recoveries, {} failed", grouped(counts_.second_points_done),
                       grouped(counts_.second_points), grouped(counts_.second_points_failed));
  std::string text = fmt::format("{} of {} crash points, {} disk states, {} failed", grouped(counts_.points_done),
                                 grouped(counts_.points), grouped(counts_.disk_states), grouped(counts_.points_failed));
  if (counts_.points_done == 0) return text;
  const double share = static_cast<double>(counts_.points_done) / static_cast<double>(counts_.points);
  return fmt::format("{}, {} left", text, human_seconds(elapsed() / share - elapsed()));
}

sim::Recipe CrashSearch::recipe_of(const CrashPlace& place, uint64_t disk_state) const {
  if (disk_state != 0) return place.points->power_loss(place.point, disk_state);
  return place.points->kill(place.point, static_cast<uint32_t>(counts_.most_disk_states));
}

void CrashSearch::judge(const CrashPlace& place, uint64_t disk_state, SeedOutcome outcome) {
  const sim::RunResult& result = outcome.result;
  const sim::Cue& cue = place.points->cue(place.point);
  const CrashRun run{place.number, disk_state};
  const bool is_first = place.earlier.empty();
  (is_first ? counts_.disk_states : counts_.second_disk_states) += disk_state != 0;
  if (result.verdict == sim::RunVerdict::kPassed && result.faults > 0) {
    if (is_first && flags_.recovery_points > 0) recoveries_.add(run, cue, std::move(outcome.result.files.changes));
    counts_.second_points_missed += !is_first && result.faults < 2;
    return;
  }
  if (result.verdict != sim::RunVerdict::kFailed) {
    ++counts_.runs_without_verdict;
    tally_.inconclusive.try_emplace(
        recipe_.seed,
        fmt::format("{}{} after {}: {}", place.earlier, disk_state == 0 ? "kill" : "power loss", cue.text(),
                    result.faults > 0 ? result.summary : "a second run did not reach this point"));
    return;
  }
  counts_.disk_states_failed += is_first && disk_state != 0;
  (is_first ? counts_.points_failed : counts_.second_points_failed) += failed_points_.insert(run.point).second;
  const auto [known, is_new] = causes_.try_emplace(sim::signature_of(result));
  AlikeFailures& cause = known->second;
  cause.gaps[place.earlier + crash_in_words(cue, disk_state)].insert(run.point);
  if (!is_new && cause.first < run) return;
  cause.first = run;
  cause.recipe = recipe_of(place, disk_state);
  cause.outcome = std::move(outcome);
}

// The kills come first, because they list the disk states.
bool CrashSearch::run_batch(std::span<const CrashPlace> batch) {
  std::vector<std::pair<const CrashPlace*, uint64_t>> runs, losses;
  for (const CrashPlace& place : batch) runs.emplace_back(&place, 0);
  uint64_t beyond_bound = 0;
  const auto recipe = [&](size_t nth) { return recipe_of(*runs[nth].first, runs[nth].second); };
  const auto take = [&](SeedOutcome outcome) {
    const auto [place, disk_state] = runs[outcome.number];
    for (const uint64_t state : outcome.result.files.disk_states) losses.emplace_back(place, state);
    beyond_bound += !outcome.result.files.has_all_disk_states;
    judge(*place, disk_state, std::move(outcome));
  };
  if (!run_all(runs.size(), recipe, take)) return false;
  runs = std::exchange(losses, {});
  if (!run_all(runs.size(), recipe, take)) return false;
  const bool is_first = batch.front().earlier.empty();
  (is_first ? counts_.points_done : counts_.second_points_done) += batch.size();
  if (is_first) counts_.points_beyond_bound += beyond_bound;
  return true;
}

void CrashSearch::run_places(std::span<const CrashPlace> places) {
  constexpr size_t kPointsPerJob = 8;  // A batch has this many points for each job.
  while (!places.empty()) {
    const std::span<const CrashPlace> batch = places.first(std::min(places.size(), kPointsPerJob * jobs_));
    if (!run_batch(batch)) return;
    places = places.subspan(batch.size());
  }
}

void CrashSearch::search_recoveries(const sim::CrashPoints& points) {
  const SeedPart& part = wanted_.part;
  std::vector<CrashPlace> places;
  for (const auto& [first, changes, point] : recoveries_.choose((flags_.recovery_points + part.count - 1) / part.count))
    places.push_back({std::make_shared<sim::CrashPoints>(points.after(first.point, first.disk_state, *changes)), point,
                      points.size() + places.size() * part.count + part.index,
                      crash_in_words(points.cue(first.point), first.disk_state) + ", and in the recovery a "});
  counts_.second_points_seen += recoveries_.points();
  counts_.second_points += places.size();
  run_places(places);
}

// `where` has lines that describe all crash points with this cause.
void CrashSearch::add_failure(const sim::Recipe& failed, SeedOutcome outcome, const std::string& suffix,
                              std::string_view where) {
  sim::Draft draft(failed);
  draft.take_times_of_cues(outcome.result);
  const Case c{.recipe = draft.recipe(),
               .build = program_build(),
               .property = outcome.result.property,
               .trace_hash = outcome.result.trace_hash,
               .black_box_only = flags_.black_box_only};
  Failure failure{.outcome = std::move(outcome), .name = run_name(c.recipe) + suffix};
  failure.outcome.result.details.insert(0, where);
  failure.case_path = fmt::format("{}/{}.case", flags_.out, failure.name);
  failure.replay = fmt::format("{} replay {}", program, shell_word(failure.case_path));
  if (const auto saved = save_case(failure.case_path, c); !saved) {
    complain(kIo, saved.error().message);
    failure.case_path.clear();
  }
  show_progress("");
  report_failure(failure, recipe_, flags_.json, flags_.github);
  tally_.failed.insert(recipe_.seed);
  tally_.failures.push_back(std::move(failure));
}

std::string gaps_in_words(const AlikeFailures& cause) {
  constexpr size_t kMaxLines = 6;
  std::vector<std::pair<size_t, std::string>> gaps;
  gaps.reserve(cause.gaps.size());
  for (const auto& [gap, points] : cause.gaps) gaps.emplace_back(points.size(), gap);
  std::ranges::stable_sort(gaps, std::greater(), [](const auto& gap) { return gap.first; });
  std::string text;
  for (const auto& [count, gap] : std::span(gaps).first(std::min(gaps.size(), kMaxLines)))
    text += fmt::format("at {} crash point{}: {}\n", grouped(count), count == 1 ? "" : "s", gap);
  return gaps.size() > kMaxLines ? fmt::format("{}and in {} other kinds of gap\n", text, gaps.size() - kMaxLines)
                                 : text;
}

void CrashSearch::search_seed() {
  std::optional<SeedOutcome> calm;
  sim::Recipe survey = sim::CrashPoints::survey(recipe_);
  if (!run_all(1, [&](size_t) { return survey; }, [&](SeedOutcome outcome) { calm = std::move(outcome); })) return;
  tally_.hashes[{recipe_.seed, {}}] = {calm->result.trace_hash, calm->result.verdict};
  if (calm->result.verdict == sim::RunVerdict::kFailed)
    return add_failure(survey, std::move(*calm), "-calm", "even without a crash\n");
  const auto shared = std::make_shared<sim::CrashPoints>(recipe_, calm->result);
  const sim::CrashPoints& points = *shared;
  if (calm->result.verdict == sim::RunVerdict::kInconclusive || points.size() == 0) {
    tally_.inconclusive[recipe_.seed] = calm->result.verdict == sim::RunVerdict::kInconclusive
                                            ? "without a crash: " + calm->result.summary
                                            : "no server changes a file of its disk during `duration`";
    return;
  }
  counts_.most_disk_states = points.has_power_losses() ? flags_.disk_states : 0;
  counts_.changes_in_setup += calm->result.files.changes_before;
  counts_.changes_left_over += calm->result.files.changes_beyond;

  std::vector<CrashPlace> own;
  for (size_t point = wanted_.part.index; point < points.size(); point += wanted_.part.count)
    own.push_back({shared, point, point, ""});
  // Shuffle the points, so a search that is stopped early has seen all phases of the run.
  std::ranges::sort(own, {}, [](const CrashPlace& place) { return mix(place.point); });
  counts_.points += own.size();
  run_places(own);
  if (causes_.empty() && counts_.points_done == counts_.points) search_recoveries(points);
  recoveries_ = {};
  for (auto& [signature, cause] : std::exchange(causes_, {}))
    add_failure(*cause.recipe, std::move(cause.outcome),
                fmt::format("-crash-{}{}", cause.first.point + 1,
                            cause.first.disk_state == 0 ? "" : fmt::format("-{}", cause.first.disk_state)),
                gaps_in_words(cause));
  failed_points_.clear();
}

int CrashSearch::finish() {
  show_progress("");
  if (!refusal_.empty()) return complain(kUsage, refusal_);
  const uint64_t runs = std::exchange(tally_.done, tally_.hashes.size());
  tally_.properties = {};  // Properties count seeds, and these runs end early.
  for (const uint64_t seed : tally_.failed) tally_.inconclusive.erase(seed);
  std::vector<Problem> problems;
  problems.reserve(tally_.inconclusive.size());
  for (const auto& [seed, summary] : tally_.inconclusive)
    problems.push_back(Problem::inconclusive(name_of(seed, {}), summary));
  int exit = !tally_.failures.empty() ? kViolated : !problems.empty() ? kInconclusive : kOk;
  if (interrupted) {
    problems.push_back(Problem::incomplete("the command was interrupted"));
    if (exit == kOk) exit = kInterrupted;
  } else if (!is_healthy_) {
    problems.push_back(Problem::incomplete("a worker process failed; this is a bug in the harness"));
    exit = complain(kHarness, problems.back().summary);
  } else if (exit == kOk && counts_.points_done == 0 && (counts_.points > 0 || tally_.done == 0)) {
    problems.push_back(
        Problem::incomplete(fmt::format("--for {} is too short, so nothing was checked", flags_.for_time)));
    exit = complain(kUsage, problems.back().summary);
  }

  const std::string verdict = counts_.in_words();
  if (flags_.json) {
    nlohmann::ordered_json object = to_json(tally_, recipe_, wanted_, elapsed(), hash_, exit);
    object["crash_points"] = counts_.to_json();
    print_object(object);
  } else {
    for (const auto& [seed, summary] : tally_.inconclusive)
      print_plain(stdout, "INCONCLUSIVE {}: {}\n", name_of(seed, {}), printable(summary));
    print_plain(stdout, "scenario {}: {}  {}\n  {} runs in {} ({} of CPU)\n", printable(recipe_.scenario), verdict,
                part_in_words(wanted_), grouped(runs), human_seconds(elapsed()),
                human_seconds(static_cast<double>(tally_.cpu_us) / 1e6));
    for (const std::string& remark : tally_.remarks) print_plain(stdout, "  note: {}\n", safe_line(remark));
  }
  if (flags_.github) annotate(problems, flags_.json);
  if (flags_.junit.empty()) return exit;
  const auto written =
      write_junit(flags_.junit, recipe_.scenario, verdict.substr(0, verdict.find('\n')), tally_.failures, problems);
  if (written) return exit;
  complain(kIo, written.error().message);
  return exit == kOk ? +kIo : exit;
}

int CrashSearch::run() {
  for (recipe_.seed = wanted_.seeds.first;; ++recipe_.seed) {
    const size_t seeds_before = tally_.hashes.size();
    search_seed();
    const bool is_stopped = tally_.hashes.size() == seeds_before || counts_.points_done < counts_.points;
    if (is_stopped || recipe_.seed == wanted_.seeds.last || (!tally_.failures.empty() && !flags_.keep_going)) break;
  }
  return finish();
}

}  // namespace

int search_crash_points(const SimFlags& flags, const sim::Recipe& recipe) {
  SimFlags whole = flags;  // the parts divide the crash points, and not the seeds
  whole.shard = "0/1";
  if (flags.seed.empty() && flags.seeds.empty()) whole.seed = "1";
  Result<Wanted> wanted = choose_seeds(whole);
  const Result<SeedPart> part = find_seed_part(flags.shard);
  if (!wanted || !part) return complain(kUsage, (wanted ? part.error() : wanted.error()).message);
  wanted->part = *part;
  if (const auto options = recipe.options.expand(sim::Fate(wanted->seeds.first)); !options)
    return complain(kUsage, options.error().message);
  if (recipe.options.spec("kills").highest == 0)
    return complain(kUsage,
                    "--crash-points kills servers, and the option `kills` says that this system does not survive that");
  return CrashSearch(flags, recipe, *wanted).run();
}

}  // namespace mneme::cmd
