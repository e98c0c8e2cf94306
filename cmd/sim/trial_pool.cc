#include "cmd/sim/trial_pool.h"

#include <fmt/format.h>
#include <sys/mman.h>

#include <algorithm>
#include <atomic>
#include <map>

#include "cmd/common/exit_code.h"
#include "cmd/common/messages.h"
#include "cmd/common/process.h"
#include "cmd/common/text_layout.h"
#include "cmd/sim/watch/watchdog.h"
#include "core/base/check.h"
#include "core/base/text.h"

namespace mneme::cmd {

namespace {

// The virtual time of a single run. Shared with the processes that this one forks, and kept until it ends.
std::atomic<sim::WorldTime>& shared_virtual_time() {
  using Time = std::atomic<sim::WorldTime>;
  static Time* const time = [] {
    void* memory = ::mmap(nullptr, sizeof(Time), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    CHECK(memory != MAP_FAILED);
    return new (memory) Time;
  }();
  return *time;
}

}  // namespace

TrialPool::TrialPool(bool black_box_only, unsigned jobs)
    : black_box_only_(black_box_only), jobs_(jobs > 0 ? jobs : usable_cores()) {}

void TrialPool::begin(std::string work, Clock::time_point end) {
  work_ = std::move(work);
  end_ = end;
}

void TrialPool::show(std::string_view detail) const {
  log_progress(fmt::format("{}; {} after {} s", work_, detail, (Clock::now() - made_) / std::chrono::seconds(1)));
}

void TrialPool::run_all(const LanePlan& plan, const std::function<bool(SeedOutcome)>& take,
                        const std::function<bool()>& goes_on) {
  auto count_and_take = [&](SeedOutcome outcome) {
    ++runs_;
    cpu_us_ += outcome.cpu_us;
    return take(std::move(outcome));
  };
  auto tick = [&] { return Clock::now() < end_ && goes_on(); };
  if (tick() && !run_lanes(plan, count_and_take, tick) && !interrupted)
    std::exit(complain(kHarness, "a worker process failed; this is a bug in the harness"));
}

bool TrialPool::operator()(const sim::Trials& trials) {
  if (trials.count == 0) return true;
  const LanePlan plan{
      .run = [&](uint64_t nth) { return Case{.recipe = trials.recipe(nth), .black_box_only = black_box_only_}; },
      .first = 0,
      .last = trials.count - 1,
      .lanes = static_cast<unsigned>(std::min<size_t>(jobs_, trials.count)),
      .cut = trials.cut,
      .stacks = false};
  std::map<uint64_t, sim::RunResult> early;  // results that wait for those of lower numbers
  size_t next = 0;
  bool wanted = true;
  auto take = [&](SeedOutcome outcome) {
    early[outcome.number] = std::move(outcome.result);
    for (; wanted && early.contains(next); early.erase(next++)) wanted = trials.take(next, early[next]);
    return wanted;
  };
  run_all(plan, take, [&] {
    show("run " + grouped(runs_ + 1));
    return !interrupted;
  });
  const bool finished = !wanted || next == trials.count;
  stopped_ |= !finished;
  return finished;
}

std::optional<SeedOutcome> TrialPool::run(const sim::Recipe& recipe, const sim::RunHooks& hooks) {
  LanePlan plan{.run = [&](uint64_t) { return Case{.recipe = recipe, .black_box_only = black_box_only_}; },
                .first = 0,
                .last = 0,
                .hooks = hooks};
  std::atomic<sim::WorldTime>& simulated = shared_virtual_time();
  simulated = 0;
  const sim::World* world = nullptr;
  plan.hooks.begins = [&](sim::World& its_world, const sim::Inspector& inspector) {
    world = &its_world;
    if (hooks.begins) hooks.begins(its_world, inspector);
  };
  plan.hooks.after_event = [&](uint64_t number, uint64_t hash) {
    if (world) simulated.store(world->now(), std::memory_order_relaxed);
    if (hooks.after_event) hooks.after_event(number, hash);
  };

  std::optional<SeedOutcome> outcome;
  auto take = [&](SeedOutcome its_outcome) {
    outcome = std::move(its_outcome);
    return true;
  };
  run_all(plan, take, [&, before = interrupted != 0] {
    show(format_seconds(simulated.load()) + " simulated");
    return before || !interrupted;
  });
  show_progress("");
  stopped_ |= !outcome;
  if (outcome && outcome->result.property == "hang") shorten_hang_limit(outcome->longest_stall);
  return outcome;
}

}  // namespace mneme::cmd
