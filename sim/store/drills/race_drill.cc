// The drill of races (clients/races/race.h) that have a whole node for themselves. So they may also send FLUSHALL,
// change functions and settings, or kill each other's connections.
//
// The node has up to five shards, which split meanwhile. It crashes during some races, and the next process reads
// their keys.
#include <fmt/format.h>

#include "sim/store/clients/races/race.h"
#include "sim/store/cluster/disks/image.h"
#include "sim/store/drills/drills.h"
#include "sim/store/drills/lone_node.h"

namespace mneme::sim {

namespace {

class RaceDrill {
 public:
  explicit RaceDrill(ToolMachine& machine) : machine_(machine) {}

  // Starts the node, and runs races until it crashes or has had enough.
  Result<void> run_process() {
    constexpr uint64_t kCallKinds = 240;  // So many that most processes meet no failed call.
    const Result<void> ended = node_.run(std::bind_front(&RaceDrill::run_races, this), kCallKinds);
    TRY(machine_.verdict());
    if (!ended && ended.error().code != ErrorCode::kClosed) return ended;
    machine_.crash(machine_.draw_crash());
    return {};
  }

  bool has_unjudged_race() const { return race_.has_value(); }
  bool may_begin_races = true;

 private:
  Result<void> run_races(const Mixer::Client& client) {
    if (race_) TRY(conclude(client));
    for (uint64_t left = may_begin_races ? machine_.draw(2, 8) : 0; left > 0; --left) {
      TRY(begin(client));
      const bool crashes = machine_.draw(0, 7) == 0;
      if (crashes) machine_.interrupt(static_cast<WorldTime>(machine_.draw(1, 100'000) << machine_.draw(0, 10)));
      TRY(race_->run(client.env, client.connect));
      if (crashes) sleep_for(client.env, 1min);
      if (race_->has_open_write()) return {};  // Only a restart ensures that the write does not meet a later race.
      TRY(conclude(client));
    }
    return {};
  }

  Result<void> begin(const Mixer::Client& client) {
    Caller caller = TRY(client.connect());  // A race may have killed any earlier connection.
    for (const Words& flush : {Words{"FLUSHALL"}, {"FUNCTION", "FLUSH"}, {"SCRIPT", "FLUSH"}}) TRY(caller.call(flush));
    races::Arena arena{.name = fmt::format("race{}", ++races_)};
    if (machine_.draw(0, 3) == 0) arena.databases = {3, 0};
    races::Race race(machine_.world(), std::move(arena), machine_.draw(0, UINT32_MAX));
    TRY(race.prepare(client.connect));
    race_.emplace(std::move(race));
    return machine_.draw(0, 7) == 0 ? node_.begin_split(caller) : Result<void>();
  }

  Result<void> conclude(const Mixer::Client& client) {
    TRY(race_->read_all(client.env, client.connect));
    TRY(race_->judge(client.env));
    race_.reset();
    return node_.check_inside();
  }

  ToolMachine& machine_;
  LoneNode node_{machine_, machine_.draw(1, 5), /*memory_bytes=*/0};
  std::optional<races::Race> race_;  // The race that is under way. It outlives the node's process.
  size_t races_ = 0;                 // So far.
};

}  // namespace

Result<void> drill_races(ToolMachine& machine, uint64_t rounds) {
  RaceDrill drill(machine);
  install(machine.disk(), {{LoneNode::kDirectory, std::nullopt}});
  for (; rounds > 0; --rounds) TRY(drill.run_process());
  drill.may_begin_races = false;
  while (drill.has_unjudged_race()) TRY(drill.run_process());
  return {};
}

}  // namespace mneme::sim
