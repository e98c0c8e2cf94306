#include "sim/run/brancher.h"

#include <utility>

namespace mneme::sim {

// Sets only the hooks that are needed, because they run at every event.
Brancher::Brancher(Faults& faults, std::span<const FaultKind> kinds, const Options& options, const Recipe& recipe,
                   const RunHooks& hooks)
    : faults_(faults),
      kinds_(kinds),
      options_(options),
      recipe_(recipe),
      hooks_(hooks),
      redrawn_(recipe.redraw.from == INT64_MAX) {
  World& world = faults.world();
  world.synced_before_power_loss = recipe.synced;
  faults.cues().survey = recipe.survey;
  world.trace().after_event = hooks.after_event;
  if (!recipe.branches.empty() || hooks.branch || !redrawn_)
    world.trace().after_event = [this](uint64_t number, uint64_t hash) { event_begins(number, hash); };
  if (!recipe.branches.empty() || hooks.branch)
    world.trace().after_probe = [this, others = std::move(world.trace().after_probe)](Probe probe, uint32_t actor) {
      others(probe, actor);
      reached(probe, actor);
    };
}

void Brancher::reached(Probe probe, uint32_t actor) {
  World& world = faults_.world();
  const auto window = static_cast<uint64_t>(world.now() / Branch::kWindowNs);
  auto machine = [&] { return branch_word(world.machine(actor).name()); };
  if (taken_ < recipe_.branches.size()) {
    const Branch& next = recipe_.branches[taken_];
    due_ |= window >= next.window && next.machine == machine() && next.probe == branch_word(name_of(probe));
  } else if (hooks_.branch && world.trace().times_reached(probe) == 1) {
    if (first_.empty()) place_ = {window, machine(), branch_word(name_of(probe))};
    first_.push_back(probe);
  }
}

void Brancher::event_begins(uint64_t number, uint64_t hash) {
  if (hooks_.after_event) hooks_.after_event(number, hash);
  if (!redrawn_ && faults_.world().now() >= recipe_.redraw.from) {
    redrawn_ = true;
    faults_.world().redraw(recipe_.redraw.nth);
  }
  if (taken_ < recipe_.branches.size() && recipe_.branches[taken_].event != 0)
    due_ = number >= recipe_.branches[taken_].event && faults_.striking();
  if (std::exchange(due_, false)) {
    take(recipe_.branches[taken_++]);
  } else if (!first_.empty()) {
    const std::vector<Probe> first = std::exchange(first_, {});
    if (!asks_ || !faults_.striking()) return;
    place_.nth = hooks_.branch(place_, first);
    if (place_.nth != 0) take(place_);
  }
}

void Brancher::take(const Branch& branch) {
  World& world = faults_.world();
  const std::string name = to_text({branch});
  world.trace().record(0, "world", "branch " + name);
  world.branch(xxh3(as_bytes(name)));
  if (recipe_.edits.written) return;
  faults_.replace(draw_branch_faults(kinds_, world.fate(), options_, faults_.targets(), recipe_.edits, world.now()));
}

}  // namespace mneme::sim
