#include "sim/store/faults/pairs.h"

#include <algorithm>
#include <array>

#include "sim/store/faults/faults.h"
#include "sim/store/faults/swarm.h"

namespace mneme::sim {

namespace {

constexpr uint64_t kPlanePoints = kSeedsPerRound / 2;
// Each of 1 to 12 is the difference of two of these, modulo 13. So the 13 rotations of this set are the lines.
constexpr std::array<uint64_t, 4> kFirstLine{0, 1, 3, 9};

// One of each two seeds. Not always the even one, because sweeps may divide their seeds by remainders.
bool is_scheduled(uint64_t seed) { return seed % 2 == mix(seed / 2) % 2; }

bool is_on_line(uint64_t feature, uint64_t seed) {
  const uint64_t point = mix(fold(feature, seed / kSeedsPerRound)) % kPlanePoints;
  return std::ranges::count(kFirstLine, (point + seed / 2) % kPlanePoints) > 0;
}

bool counts_faults(const OptionSpec& spec) {
  return std::ranges::any_of(kv_fault_kinds(), [&](const FaultKind& kind) { return kind.count.name == spec.name; });
}

// One fault is enough, because short runs have had their faults thinned out.
int64_t present_value(const OptionSpec& spec, const Fate& fate) {
  if (counts_faults(spec)) return 1;
  const auto value = static_cast<int64_t>(fate.magnitude(
      static_cast<uint64_t>(spec.from), static_cast<uint64_t>(spec.to), Choice::kSwarm, xxh3(spec.name)));
  return value != spec.benign() ? value : spec.from;
}

}  // namespace

const std::vector<const OptionSpec*>& kv_features() {
  static const std::vector<const OptionSpec*> kFeatures = [] {
    std::vector<const OptionSpec*> features;
    for (size_t i = 0; i < kv_option_table().size(); ++i) {
      const OptionSpec& spec = kv_option_table()[i];
      if (spec.to > 0 && (spec.spread == Spread::kSeldom || spec.section == "storage" || counts_faults(spec)))
        features.push_back(&spec);
    }
    return features;
  }();
  return kFeatures;
}

void schedule_features(Options& drawn, const Options& asked, const Fate& fate) {
  if (!is_scheduled(fate.number())) return;
  for (const OptionSpec* feature : kv_features()) {
    if (asked.asked(feature->name)) continue;
    if (!is_on_line(xxh3(feature->name), fate.number())) {
      if (feature->spread == Spread::kSeldom) drawn.fix(feature->name, feature->benign());
    } else if (drawn[feature->name] == feature->benign()) {
      drawn.fix(feature->name, present_value(*feature, fate));
    }
  }
}

}  // namespace mneme::sim
