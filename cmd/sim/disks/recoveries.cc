#include "cmd/sim/disks/recoveries.h"

#include <algorithm>

#include "core/base/hash.h"

namespace mneme::cmd {

void Recoveries::add(CrashRun run, const sim::Cue& cue, std::vector<sim::FileChange> changes) {
  const auto shared = std::make_shared<const std::vector<sim::FileChange>>(std::move(changes));
  points_ += shared->size();
  uint64_t place = cue.server;
  for (size_t point = 0; point < shared->size(); ++point) {
    place = xxh3((*shared)[point].cue.kind(), place);
    const Choice choice{run, shared, point};
    Choice& known = places_[place].try_emplace(xxh3(cue.kind(), place + (run.disk_state != 0)), choice).first->second;
    if (known.first < run) known = choice;  // a later crash has more to lose
  }
}

std::vector<Recoveries::Choice> Recoveries::choose(size_t max_choices) const {
  std::multimap<std::pair<size_t, size_t>, Choice> ranked;
  for (const auto& [place, choices] : places_)
    for (size_t nth = 0; const auto& [kind, choice] : choices) ranked.emplace(std::pair(nth++, choice.point), choice);
  std::vector<Choice> chosen;
  for (const auto& [rank, choice] : ranked)
    if (chosen.size() < max_choices) chosen.push_back(choice);
  return chosen;
}

}  // namespace mneme::cmd
