#include "sim/guest/system/routine.h"

#include <algorithm>

#include "sim/run/run.h"

namespace mneme::sim::guest {

void Routine::note(Act act, std::string_view text) {
  constexpr size_t kMaxSteps = 1000, kMaxBytes = 200;
  ++acts_;
  Step step(act, without_numbers(text.substr(0, kMaxBytes)));
  if (steps_.size() == kMaxSteps && !steps_.contains(step)) return;
  Count& count = steps_[std::move(step)];
  count = {count.times + 1, acts_};
}

void Routine::process_ended(WorldTime lifetime) {
  if (!has_restarted()) {
    first_lifetime_ = lifetime;
    for (const auto& [step, count] : steps_) {  // changes come first
      first_steps_.insert(step);
      const Act wanted = routine_.empty() ? std::min(step.first, Act::kLine) : routine_.begin()->first;
      if (step.first == wanted && count.times >= 2 && count.last > acts_ / 2) routine_.insert(step);
    }
  }
  steps_.clear();
  acts_ = 0;
}

bool Routine::is_resumed() const {
  const auto is_repeated = [&](const Step& step) { return steps_.contains(step) && steps_.at(step).times >= 2; };
  return !routine_.empty() && std::ranges::all_of(routine_, is_repeated);
}

bool Routine::seems_resumed() const {
  constexpr WorldTime kTimeForRoutine = 1000 * kMillisecond;
  return std::ranges::any_of(steps_, [&](const auto& counted) {
    return counted.second.times >= 3 && (first_lifetime_ < kTimeForRoutine || first_steps_.contains(counted.first));
  });
}

}  // namespace mneme::sim::guest
