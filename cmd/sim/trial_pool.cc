#include "cmd/sim/trial_pool.h"

#include <algorithm>
#include <map>

#include "cmd/common/process.h"
#include "cmd/sim/seed_lanes.h"

namespace mneme::cmd {

TrialPool::TrialPool(bool black_box_only, unsigned jobs, Clock::time_point end)
    : black_box_only_(black_box_only), jobs_(jobs > 0 ? jobs : usable_cores()), end_(end) {}

bool TrialPool::stopped() const { return interrupted || Clock::now() >= end_; }

bool TrialPool::operator()(const sim::Trials& trials) {
  if (trials.count == 0 || stopped()) return !stopped();
  const LanePlan plan{
      .run = [&](uint64_t nth) { return Case{.recipe = trials.recipe(nth), .black_box_only = black_box_only_}; },
      .first = 0,
      .last = trials.count - 1,
      .lanes = static_cast<unsigned>(std::min<size_t>(jobs_, trials.count)),
      .cut = trials.cut};
  std::map<uint64_t, sim::RunResult> early;  // results that wait for those of lower numbers
  size_t next = 0;
  bool wanted = true;
  const bool healthy = run_lanes(
      plan,
      [&](SeedOutcome outcome) {
        ++runs_;
        cpu_us_ += outcome.cpu_us;
        early[outcome.number] = std::move(outcome.result);
        for (; wanted && early.contains(next); early.erase(next++)) wanted = trials.take(next, early[next]);
        return wanted;
      },
      [&] { return !stopped(); });
  if (!healthy && !interrupted) std::exit(complain(kHarness, "a worker process failed; this is a bug in the harness"));
  return !wanted || next == trials.count;
}

}  // namespace mneme::cmd
