#include "core/kv/old/old_patterns.h"

#include <re2/re2.h>

#include "core/base/text.h"
#include "core/store/limits.h"

namespace mneme::kv {

namespace {

// Estimates the number of states of a regular expression's automaton. All replicas must compute the same number, so
// this does not ask the library.
uint64_t states_of(std::string_view pattern) {
  constexpr uint64_t kMaxRepetitions = 1000;  // RE2 has the same limit.
  uint64_t repetitions = 1;
  for (std::string_view rest = pattern; !rest.empty();) {
    const bool may_count = rest[0] == '{' || rest[0] == ',';
    rest.remove_prefix(1);
    if (may_count) repetitions *= std::max<uint16_t>(take_whole_number<uint16_t>(rest).value_or(1), 1);
    repetitions = std::min(repetitions, kMaxRepetitions);
  }
  return (1 + pattern.size()) * repetitions;
}

}  // namespace

bool OldPatterns::matches(json::Text string, json::Text pattern, bool is_whole, Meter& meter) {
  constexpr uint64_t kWorkOfCompiledState = 1024;
  constexpr uint64_t kWorkOfState = 4;  // Charged for each byte of the string.
  constexpr int64_t kPatternBytes = limits::kMiB;
  constexpr size_t kMaxKept = 8;
  const bool is_new = !compiled_.contains(pattern);
  meter.spend(states_of(pattern) * (kWorkOfState * string.size() + (is_new ? kWorkOfCompiledState : 0)));
  meter.check();
  if (is_new) {
    if (compiled_.size() == kMaxKept) compiled_.clear();
    RE2::Options options(RE2::Quiet);
    options.set_max_mem(kPatternBytes);
    compiled_.emplace(pattern, std::make_shared<const RE2>(json::unquoted(pattern), options));
  }
  const RE2& compiled = *compiled_.find(pattern)->second;
  const std::string text = json::unquoted(string);
  return is_whole ? RE2::FullMatch(text, compiled) : RE2::PartialMatch(text, compiled);
}

}  // namespace mneme::kv
