#include "sim/world/file_system/loss_script.h"

#include <algorithm>
#include <set>
#include <utility>

#include "core/base/hash.h"

namespace mneme::sim {

namespace {

enum Pattern : uint8_t { kDigits = 1, kNewestFirst, kOldestFirst, kOneLost, kOneKept, kHashed };
constexpr uint64_t kPatterns = 8;
// Many sequences leave the same state, so the search tries this many for each state that it may return.
constexpr uint64_t kTriesPerState = 16;

uint64_t code_of(uint64_t pattern, uint64_t argument) { return argument * kPatterns + pattern; }

}  // namespace

uint64_t LossScript::choose(uint64_t alternatives) {
  if (alternatives < 2) return 0;
  const uint64_t place = made_.size(), argument = code_ / kPatterns, oldest = alternatives - 1;
  const uint64_t hash = mix(fold(mix(code_), place));
  uint64_t chosen = hash % alternatives;
  switch (code_ % kPatterns) {
    case kDigits: chosen = std::exchange(digits_, digits_ / alternatives) % alternatives; break;
    case kNewestFirst: chosen = place < argument ? 0 : oldest; break;
    case kOldestFirst: chosen = place < argument ? oldest : 0; break;
    case kOneLost: chosen = place == argument ? 1 + hash % oldest : 0; break;
    case kOneKept: chosen = place == argument ? hash % oldest : oldest; break;
    default: break;
  }
  made_.push_back({chosen, alternatives});
  return chosen;
}

uint64_t LossScript::combinations(uint64_t limit) const {
  uint64_t product = 1;
  for (const Made& one : made_) product = one.alternatives > limit / product ? limit : product * one.alternatives;
  return product;
}

std::optional<uint64_t> LossScript::next_code() const {
  constexpr uint64_t kLargest = INT64_MAX / kPatterns;
  std::vector<Made> next = made_;
  while (!next.empty() && ++next.back().chosen == next.back().alternatives) next.pop_back();
  if (next.empty()) return 0;
  uint64_t number = 0;
  for (; !next.empty(); next.pop_back()) {
    if (number >= kLargest / next.back().alternatives) return {};
    number = number * next.back().alternatives + next.back().chosen;
  }
  return code_of(kDigits, number);
}

DiskStates find_disk_states(size_t limit, const std::function<uint64_t(LossScript&)>& state_after) {
  DiskStates found;
  std::set<uint64_t> states;
  const auto attempt = [&](uint64_t code) {
    LossScript script(code);
    if (states.insert(state_after(script)).second) found.codes.push_back(code);
    return script;
  };
  const uint64_t tries = kTriesPerState * limit;
  const LossScript newest = attempt(LossScript::kKeepsAll);
  attempt(LossScript::kLosesAll);
  const size_t extremes = found.codes.size();

  std::optional<uint64_t> next = newest.combinations(tries + 1) <= tries ? newest.next_code() : std::nullopt;
  for (uint64_t left = tries; next && *next != 0 && left > 0; --left) next = attempt(*next).next_code();
  found.is_complete = next == 0 && found.codes.size() <= limit;
  std::ranges::sort(found.codes.begin() + static_cast<ptrdiff_t>(extremes), found.codes.end(), {},
                    [](uint64_t code) { return mix(code); });

  // Most crash bugs need only one change that overtakes others, or is overtaken (Pillai et al., OSDI '14).
  constexpr Pattern kSampled[] = {kOneLost, kOldestFirst, kNewestFirst, kOneKept, kHashed};
  for (uint64_t nth = 0; next != 0 && found.codes.size() < limit && nth < tries; ++nth) {
    const Pattern pattern = kSampled[nth % std::size(kSampled)];
    attempt(code_of(pattern, pattern == kHashed ? nth : mix(nth + 1) % newest.choices()));
  }
  found.codes.resize(std::min(found.codes.size(), limit));
  return found;
}

}  // namespace mneme::sim
