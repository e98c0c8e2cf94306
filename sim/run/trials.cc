#include "sim/run/trials.h"

#include <algorithm>
#include <cctype>
#include <sstream>

namespace mneme::sim {

std::string signature_of(const RunResult& result) {
  if (result.verdict != RunVerdict::kFailed) return "";
  std::string signature = result.property + ":";
  std::istringstream words(result.summary);
  for (std::string word; words >> word;)
    if (std::ranges::all_of(word, [](unsigned char c) { return std::islower(c) || std::ispunct(c); }))
      signature += " " + word;
  return signature;
}

WorldTime violated_at(const RunResult& failed) {
  WorldTime at = failed.found_at;
  for (const Evidence& evidence : failed.evidence) {
    at = std::max({at, evidence.called, evidence.returned});
    for (const Effect& effect : evidence.effects) at = std::max(at, effect.at);
  }
  return at;
}

bool fails_before_end(const Recipe& recipe, const RunResult& failed) {
  constexpr WorldTime kMargin = 10 * kMillisecond;
  return failed.found_at >= 0 && failed.found_at + kMargin < recipe.edits.end;
}

}  // namespace mneme::sim
