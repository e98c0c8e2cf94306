#include "sim/faults/long_outage.h"

#include "sim/faults/words.h"

namespace mneme::sim {

namespace {

bool concerns_a_server(const Fault& fault, const FaultTargets& targets) {
  return std::ranges::any_of(parameters_of(fault), [&](const FaultParameter& parameter) {
    using enum FaultParameter::Type;
    const auto value = static_cast<uint64_t>(parameter.value);
    if (parameter.type == kMachines) return (value & targets.all_servers()) != 0;
    return (parameter.type == kServer || parameter.type == kMachine) && value <= targets.servers;
  });
}

WorldTime latest_start(const Fault& fault) {
  const auto* crash = dynamic_cast<const Crash*>(&fault);
  return fault.at + (crash ? crash->within : 0);
}

}  // namespace

// The multiples of the golden ratio, modulo 1, are evenly spread. Squaring makes shorter outages likelier.
void draw_long_outage(Options& drawn, const Options& asked, uint64_t seed) {
  constexpr uint64_t kGoldenRatio = 0x9e3779b97f4a7c15;
  constexpr int64_t kSteps = 1 << 14;  // The steps in a quarter of the 16-bit range.
  if (!drawn.table().has(kLongOutage.name) || asked.asked(kLongOutage.name)) return;
  const int64_t place = static_cast<int64_t>(seed * kGoldenRatio >> 48) - 3 * kSteps;
  const int64_t length = kLongOutage.from + (kLongOutage.to - kLongOutage.from) * place * place / (kSteps * kSteps);
  drawn.fix(kLongOutage.name, place < 0 ? 0 : length);
}

void prolong_an_outage(std::span<const std::shared_ptr<Fault>> faults, const Fate& fate, const Options& options,
                       const FaultTargets& targets) {
  constexpr uint64_t kRankDraw = 50;  // see FaultDraws
  if (!options.table().has(kLongOutage.name) || options[kLongOutage.name] == 0) return;
  const WorldTime length = options[kLongOutage.name] * kMillisecond;
  // An outage that outlasts `duration` would leave the later faults of its machine nothing to strike, so the last one
  // is chosen then. A partition that cuts off only clients is chosen only if there is no other outage.
  const auto rank = [&](const Fault& fault) {
    const auto drawn = static_cast<WorldTime>(fate.between(0, UINT32_MAX, Choice::kPlan, fault.item, kRankDraw));
    return std::pair(!concerns_a_server(fault, targets), length >= targets.until ? -latest_start(fault) : drawn);
  };
  Fault* chosen = nullptr;
  for (const std::shared_ptr<Fault>& fault : faults)
    if (fault->kind->is_outage && (!chosen || rank(*fault) < rank(*chosen))) chosen = fault.get();
  if (chosen) chosen->duration = length;
}

bool is_long(const Fault& fault) {
  return fault.duration > kLongestShortOutage && (fault.kind->is_outage || dynamic_cast<const LastingFault*>(&fault));
}

}  // namespace mneme::sim
