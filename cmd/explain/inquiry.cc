#include "cmd/explain/inquiry.h"

#include <fmt/format.h>

#include <algorithm>

#include "cmd/common/exit_code.h"
#include "cmd/common/messages.h"
#include "cmd/explain/losses.h"
#include "cmd/sim/trial_pool.h"

namespace mneme::cmd {

namespace {

constexpr Duration kDefaultInquiryTime = std::chrono::minutes(2);

class Inquiry {
 public:
  // `shrinking` is the time limit of the shrink stage alone, if the user has given one.
  Inquiry(const Case& c, const ExplainFlags& flags, Duration limit, std::optional<Duration> shrinking)
      : case_(c),
        flags_(flags),
        limit_(limit),
        shrinking_(shrinking),
        end_(Clock::now() + limit - limit / 12),  // reading traces and writing the page take time, too
        pool_(c.black_box_only, flags.jobs) {}

  std::expected<Explained, int> run();

 private:
  using Clock = TrialPool::Clock;

  std::optional<RecordedRun> record(std::string work, const sim::Recipe& recipe,
                                    const std::vector<std::string>* keys = nullptr);
  // Returns an exit code. `what` stays as it is if the time does not suffice.
  int shrink(Explained& what);
  void examine(Explained& what);
  void record_states(Explained& what);

  const Case& case_;
  const ExplainFlags& flags_;
  const Duration limit_;
  const std::optional<Duration> shrinking_;
  const Clock::time_point end_;  // The deadline for all runs.
  TrialPool pool_;
  Duration one_run_{};  // How long the last recorded run took.
};

std::optional<RecordedRun> Inquiry::record(std::string work, const sim::Recipe& recipe,
                                           const std::vector<std::string>* keys) {
  const Clock::time_point begin = Clock::now();
  pool_.begin(std::move(work), end_);
  std::optional<RecordedRun> recorded = record_run(recipe, pool_, keys);
  one_run_ = Clock::now() - begin;
  return recorded;
}

int Inquiry::shrink(Explained& what) {
  Clock::time_point end = end_ - std::max(limit_ / 5, one_run_ * 3 / 2);
  if (shrinking_) end = std::min(end_ - one_run_ * 3 / 2, Clock::now() + *shrinking_);
  const std::optional<sim::Shrunk> shrunk = search_smaller(case_, what.run.outcome.result, pool_, end);
  if (!shrunk) return pool_.stopped() ? kOk : complain_of_exact_timing(flags_.what);
  std::optional<RecordedRun> recorded = record("running the small case", shrunk->recipe);
  if (!recorded) return kOk;
  const auto saved = save_small_case(case_, *shrunk, recorded->outcome.result, flags_.folder);
  if (!saved) return saved.error();
  what = {.c = saved->small, .path = saved->path, .run = std::move(*recorded)};
  return kOk;
}

void Inquiry::examine(Explained& what) {
  const Clock::time_point end = end_ - (flags_.html.empty() ? Duration() : std::min(3 * one_run_, limit_ / 10));
  const sim::RunResult& result = what.run.outcome.result;
  const sim::Draft plan(what.c.recipe, result.faults_began);
  what.story = tell(what.run);
  pool_.begin("leaving out each fault and operation", end);
  // A drawn plan may stop failing once it is written out as text. Each of its items would then seem needed.
  const sim::Necessity notes =
      what.c.recipe.edits.written ? sim::find_necessity(plan, result, std::ref(pool_)) : sim::Necessity::untried(plan);
  add_necessity(what.story, what.run, plan, notes);
  what.needed = notes.needed;
  what.needed.stalls = result.stalls.size();
  what.planned =
      what.c.shrunk_from.value_or(sim::PlanSize{plan.faults.size(), plan.operations.size(), result.stalls.size()});
  pool_.begin("adding each missing sync", end);
  what.story.needless_syncs = find_needless_syncs(what.run, what.story, what.c.recipe, pool_);
  pool_.begin("running without the stalls", end);
  what.race = find_race(what.run, what.c.recipe, pool_);
  if (is_decided_by_stalls(what.run, what.c.recipe)) return;
  pool_.begin("finding when the failure was decided", end);
  what.decision = find_decision(what.run, what.story, what.c.recipe, pool_);
}

void Inquiry::record_states(Explained& what) {
  if (auto recorded = record("recording the servers' states", what.c.recipe, &what.story.keys))
    what.run = std::move(*recorded);
  if (!what.decision || !what.decision->neighbour) return;
  what.passing = record("recording the run that passes", *what.decision->passing, &what.story.keys);
  if (!what.passing) what.decision->neighbour.reset();
}

std::expected<Explained, int> Inquiry::run() {
  std::optional<RecordedRun> first = record("running the case", case_.recipe);
  if (interrupted) return std::unexpected(kInterrupted);
  if (!first)
    return std::unexpected(complain(
        kInconclusive, fmt::format("the time was up before one run of {} had ended; allow more, as with --within {}m",
                                   flags_.what, 5 * std::chrono::ceil<std::chrono::minutes>(limit_).count())));
  if (const int exit = complain_unless_failed(flags_.what, first->outcome)) return std::unexpected(exit);

  Explained what{.c = case_, .path = flags_.what, .run = std::move(*first)};
  if (const int exit = case_.recipe.edits.written ? kOk : shrink(what)) return std::unexpected(exit);
  if (const int exit = complain_unless_failed(what.path, what.run.outcome)) return std::unexpected(exit);
  examine(what);
  if (!flags_.html.empty() && !interrupted) record_states(what);
  show_progress("");
  if (interrupted) return std::unexpected(kInterrupted);
  what.complete = !pool_.stopped();
  return what;
}

}  // namespace

std::expected<Explained, int> inquire(const Case& c, const ExplainFlags& flags) {
  const auto shrinking = parse_time_limit("--for", flags.limit);
  if (!shrinking) return std::unexpected(shrinking.error());
  const auto within = parse_time_limit("--within", flags.within);
  if (!within) return std::unexpected(within.error());
  return Inquiry(c, flags, within->value_or(kDefaultInquiryTime + shrinking->value_or(Duration())), *shrinking).run();
}

}  // namespace mneme::cmd
